from django.tasks import base as base, exceptions as exceptions, signals as signals
from django.tasks.backends.base import BaseTaskBackend as BaseTaskBackend
from django.utils.json import normalize_json as normalize_json
