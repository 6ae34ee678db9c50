"""Compares the JSON of models with that of the released clients. It needs git's history."""

import functools
import json
import os
import subprocess
import sys

import pydantic
import pytest

import model_forms
from conftest import HERE
from releases import LAST, WITH_MODELS, sources_of


class Change(pydantic.BaseModel, extra="forbid"):
    name: str
    mail: str | None = None


class Rename(pydantic.BaseModel, extra="forbid"):
    name: str


@pytest.fixture(scope="module")
def cases():
    return model_forms.cases()


@pytest.fixture(scope="module")
def written_by(tmp_path_factory):
    """Returns the name, the use and the JSON of each case that a release accepts."""

    @functools.cache
    def written(release, uses=model_forms.USES):
        environment = os.environ | {"PYTHONPATH": sources_of(release, tmp_path_factory)}
        forms = json.loads(subprocess.check_output([sys.executable, HERE / "model_forms.py", *uses], env=environment))
        accepted = [(name, use, text) for name, use, text in forms if text is not None]
        assert len(accepted) > 0.75 * len(forms)
        return accepted

    return written


def set_fields(value):
    return pydantic.TypeAdapter(object).dump_python(value, exclude_unset=True)


def test_models_have_the_json_and_the_hashes_of_the_last_release(cases, written_by):
    for name, use, text in written_by(LAST) + written_by(LAST, ("hash",)):
        assert cases[name].write(use) == text, (name, use)


def test_each_value_arrives_with_its_unset_fields_unless_its_union_needs_them_set(cases, written_by):
    for name, use, _ in written_by(LAST):
        case = cases[name]
        arrived = case.read(use, case.write(use))
        assert repr(arrived) == repr(case.value), (name, use)
        assert (set_fields(arrived) == set_fields(case.value)) != name.startswith("inexact"), (name, use)


@pytest.mark.parametrize("release", WITH_MODELS)
def test_each_released_form_is_read(cases, written_by, release):
    forms = written_by(release)
    misread = {(name, use) for name, use, text in forms if repr(cases[name].read(use, text)) != repr(cases[name].value)}
    # The JSON of four arguments stands for the first member of their union, which takes any field.
    assert len(misread) == (4 if release == "1fec3ed8" else 0), misread
    assert all(name.startswith("union") and name.endswith("extra=allow") and use == "argument" for name, use in misread)


def test_a_union_reads_ambiguous_json_as_the_member_that_has_exactly_its_fields(app):
    # Release 0.1.4 wrote this for `Change(name="Ada")`, and the others for `Rename(name="Ada")`.
    case = model_forms.Case(app, Change | Rename, Rename(name="Ada"))
    assert case.write("result") == '{"name": "Ada"}'
    assert case.read("result", '{"name": "Ada"}') == case.value
