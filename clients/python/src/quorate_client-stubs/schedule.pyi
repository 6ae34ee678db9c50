from quorate_client.tasks.schedule import *
