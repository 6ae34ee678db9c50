from quorate_client.current.framework import *
