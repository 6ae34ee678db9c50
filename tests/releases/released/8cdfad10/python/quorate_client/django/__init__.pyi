from ..app import Quorate
from .integration import Django as Django

app: Quorate

def install() -> None: ...
def __getattr__(name: str) -> Quorate: ...
