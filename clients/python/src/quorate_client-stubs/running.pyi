from quorate_client.current.running import *
