from quorate_client.tasks.enqueue import *
