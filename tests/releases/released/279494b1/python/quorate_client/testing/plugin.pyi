import pytest
from .harness import Harness as Harness

@pytest.fixture
def quorate_test() -> type[Harness]: ...
