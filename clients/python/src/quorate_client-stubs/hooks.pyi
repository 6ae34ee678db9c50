from quorate_client.current.hooks import *
