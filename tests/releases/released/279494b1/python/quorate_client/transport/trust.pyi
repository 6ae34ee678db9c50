import ssl
from collections.abc import Sequence

def trust_for(nodes: Sequence[str], verify: ssl.SSLContext | bool) -> ssl.SSLContext | bool: ...
