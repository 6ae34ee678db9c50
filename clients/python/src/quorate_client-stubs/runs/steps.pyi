from quorate_client.workflows.steps import *
