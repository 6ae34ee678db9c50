from quorate_client.durable.values import *
