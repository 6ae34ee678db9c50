from quorate_client.api.resources import *
