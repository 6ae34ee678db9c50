from quorate_client.api.feed import *
