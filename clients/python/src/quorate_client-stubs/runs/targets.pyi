from quorate_client.durable.targets import *
