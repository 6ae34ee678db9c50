from quorate_client.values.keys import *
