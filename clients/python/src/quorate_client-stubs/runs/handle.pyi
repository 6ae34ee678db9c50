from quorate_client.workflows.handle import *
