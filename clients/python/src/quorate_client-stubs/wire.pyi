from quorate_client.transport.wire import *
