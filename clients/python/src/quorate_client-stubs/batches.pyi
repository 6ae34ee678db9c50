from quorate_client.transport.batches import *
