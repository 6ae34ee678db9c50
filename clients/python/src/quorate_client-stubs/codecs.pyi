from quorate_client.values.codecs import *
