from quorate_client.durable.types import *
