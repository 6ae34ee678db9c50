from quorate_client.workflows.definition import *
