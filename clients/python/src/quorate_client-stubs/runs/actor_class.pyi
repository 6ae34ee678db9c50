from quorate_client.actors.actor_class import *
