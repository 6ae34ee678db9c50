from quorate_client.durable.kinds import *
