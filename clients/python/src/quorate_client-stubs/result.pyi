from quorate_client.tasks.result import *
