from . import runs as runs
from ..api import collection as collection, erasures as erasures, feed as feed, resources as resources, shop as shop
from ..current import framework as framework, hooks as hooks, running as running, tracing as tracing
from ..tasks import enqueue as enqueue, names as names, options as options, result as result, schedule as schedule, task as task
from ..transport import batches as batches, direct as direct, http as http, retries as retries, wire as wire
from ..values import codecs as codecs, keys as keys, parameters as parameters, scalars as scalars, spans as spans
