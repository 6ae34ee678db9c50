from quorate_client.workflows.journal import *
