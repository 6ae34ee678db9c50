from .crashes import crash_everywhere as crash_everywhere
from .environment import BlockingEnvironment as BlockingEnvironment, Environment as Environment
from .harness import Harness as Harness
from .journals import ReplayError as ReplayError, replay as replay
