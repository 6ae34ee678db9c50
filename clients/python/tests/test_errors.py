"""The names of exceptions in recorded errors."""

import pickle

import pytest

import quorate_client
from quorate_client import ActorRejectedError
from quorate_client.worker.tracebacks import describe


def test_a_recorded_error_has_the_name_that_programs_import() -> None:
    assert describe(ActorRejectedError({"error": "no"})) == "quorate_client.ActorRejectedError: no"


@pytest.mark.parametrize("name", ["ApiError", "CodecError", "CursorGoneError", "Fail", "Retry", "WorkflowFailedError"])
def test_pickle_finds_an_exception_by_its_public_name(name: str) -> None:
    kind = getattr(quorate_client, name)
    assert kind.__module__ == "quorate_client"
    assert pickle.loads(pickle.dumps(kind)) is kind
