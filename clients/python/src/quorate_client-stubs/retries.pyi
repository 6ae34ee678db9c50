from quorate_client.transport.retries import *
