from quorate_client.tasks.options import *
