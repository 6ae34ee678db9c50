from quorate_client.api.collection import *
