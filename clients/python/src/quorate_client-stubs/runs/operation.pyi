from quorate_client.workflows.operation import *
