from quorate_client.workflows.playback import *
