from quorate_client.api.shop import *
