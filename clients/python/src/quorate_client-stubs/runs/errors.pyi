from quorate_client.durable.errors import *
