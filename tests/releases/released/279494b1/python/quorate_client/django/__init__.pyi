from ..app import Quorate
from .default_app import default_app as default_app
from .integration import Django as Django
from typing import Any

app: Quorate

def install() -> None: ...
def __getattr__(name: str) -> Any: ...
