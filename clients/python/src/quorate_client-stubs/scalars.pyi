from quorate_client.values.scalars import *
