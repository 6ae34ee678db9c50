from quorate_client.values.parameters import *
