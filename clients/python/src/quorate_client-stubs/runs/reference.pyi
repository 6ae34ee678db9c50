from quorate_client.actors.reference import *
