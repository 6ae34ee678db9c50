from quorate_client.workflows.lifecycle import *
