from quorate_client.tasks.names import *
