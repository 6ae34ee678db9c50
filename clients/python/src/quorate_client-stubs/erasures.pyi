from quorate_client.api.erasures import *
