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
from quorate_client import ConflictError
from quorate_client.values.models import RELEASED_ARGUMENTS, RELEASES
from quorate_client.workflows import starts
from releases import WITH_MODELS, sources_of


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
    def written(release):
        environment = os.environ | {"PYTHONPATH": sources_of(release, tmp_path_factory)}
        forms = json.loads(subprocess.check_output([sys.executable, HERE / "model_forms.py"], env=environment))
        accepted = [(name, use, text) for name, use, text in forms if text is not None]
        assert len(accepted) > 0.8 * len(forms)
        return accepted

    return written


def set_fields(value):
    return pydantic.TypeAdapter(object).dump_python(value, exclude_unset=True)


def test_models_have_the_json_of_release_0_1_3(cases, written_by):
    for name, use, text in written_by("8cdfad10"):
        assert cases[name].write(use) == text, (name, use)


@pytest.mark.parametrize("release", WITH_MODELS)
def test_each_value_that_a_release_accepts_arrives_with_its_unset_fields(cases, written_by, release):
    for name, use, _ in written_by(release):
        case = cases[name]
        arrived = case.read(use, case.write(use))
        assert (repr(arrived), set_fields(arrived)) == (repr(case.value), set_fields(case.value)), (name, use)


@pytest.mark.parametrize("release", WITH_MODELS)
def test_each_released_form_is_read(cases, written_by, release):
    forms = written_by(release)
    misread = {(name, use) for name, use, text in forms if repr(cases[name].read(use, text)) != repr(cases[name].value)}
    # Since 0.1.3, the JSON of four arguments stands for the first member of their union, which takes any field.
    assert len(misread) == (4 if release == "1fec3ed8" else 0), misread
    assert all(name.startswith("union") and name.endswith("extra=allow") and use == "argument" for name, use in misread)


@pytest.mark.parametrize("release", WITH_MODELS)
def test_a_repeat_tries_each_released_form(cases, written_by, release):
    others = {"argument": RELEASED_ARGUMENTS, "input": RELEASES}
    for name, use, text in written_by(release):
        if use in others:
            assert text in map(cases[name].write_as, (use, *others[use])), (name, use)


def test_a_union_reads_ambiguous_json_as_the_member_that_has_exactly_its_fields(app):
    # Release 0.1.4 wrote this for `Change(name="Ada")`, and the others for `Rename(name="Ada")`.
    case = model_forms.Case(app, Change | Rename, Rename(name="Ada"))
    assert case.write("result") == '{"name": "Ada"}'
    assert case.read("result", '{"name": "Ada"}') == case.value


def test_a_taken_key_is_a_conflict_also_for_a_value_that_a_release_refuses(lab):
    @lab.app.workflow(name=lab.queue)
    async def update(ctx, change: Change | Rename): ...

    update.start(Rename(name="Ada"), key="a")
    with pytest.raises(ConflictError):
        update.start(Rename(name="Grace"), key="a")


async def test_an_earlier_form_does_not_replace_a_run_that_ends_during_the_start(lab, monkeypatch):
    @lab.app.workflow(name=lab.queue)
    async def update(ctx, change: Change): ...

    first = await update.start(Change(name="Ada"), key="a")
    start = starts.start

    async def start_and_end_first_run(*arguments):
        monkeypatch.undo()
        try:
            await start(*arguments)
        finally:
            await first.cancel(force=True)

    monkeypatch.setattr(starts, "start", start_and_end_first_run)
    with pytest.raises(ConflictError):
        await update.with_options(reuse=True).start(Change(name="Grace"), key="a")
    await update.with_options(reuse=True).start(Change(name="Grace"), key="a")
