from quorate_client.actors.actor import *
