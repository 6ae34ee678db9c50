from quorate_client.transport.direct import *
