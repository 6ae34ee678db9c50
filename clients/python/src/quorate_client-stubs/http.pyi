from quorate_client.transport.http import *
