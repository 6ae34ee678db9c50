from quorate_client.tasks.task import *
