from quorate_client.durable.lists import *
