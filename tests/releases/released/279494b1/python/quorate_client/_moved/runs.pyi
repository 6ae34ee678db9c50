from ..actors import actor as actor, actor_class as actor_class, reference as reference
from ..durable import errors as errors, kinds as kinds, lists as lists, targets as targets, types as types, values as values
from ..workflows import context as context, definition as definition, handle as handle, journal as journal, lifecycle as lifecycle, operation as operation, playback as playback, steps as steps
