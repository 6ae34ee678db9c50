from quorate_client.current.tracing import *
