from quorate_client.workflows.context import *
