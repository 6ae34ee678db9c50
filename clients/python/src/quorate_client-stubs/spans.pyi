from quorate_client.values.spans import *
