"""The check of linearizability agrees with a search of all orders."""

import collections
import itertools
import random

from histories import Append, Read, violations


def is_linearizable(calls, last):
    """The definition: some order of the calls, without some of the unanswered ones, explains every answer."""
    answered = [call for call in calls if isinstance(call, Read) or call.length is not None]
    unanswered = [call for call in calls if call not in answered]
    for count in range(len(unanswered) + 1):
        for chosen in itertools.combinations(unanswered, count):
            for order in itertools.permutations([*answered, *chosen]):
                pairs = itertools.combinations(order, 2)
                if explains(order, last) and not any(b in answered and b.ended < a.began for a, b in pairs):
                    return True
    return False


def explains(order, last):
    values = []
    for call in order:
        if isinstance(call, Append):
            values.append(call.value)
        if call.values != values if isinstance(call, Read) else call.length not in (None, len(values)):
            return False
    return values == last


def history(chance):
    """Four calls at random times. Some answers are wrong."""

    def times():
        began = chance.random()
        return began, began + chance.random()

    def sometimes(wrong, right):
        return wrong if chance.random() < 0.08 else right

    calls, values = [], []
    for value in range(4):
        if chance.random() < 0.4:
            calls.append(Read(*times(), sometimes(values[::-1], values[:])))
        else:
            values += sometimes(chance.choice([[], [value, value], [9]]), [value])
            calls.append(Append(*times(), value, chance.choice([None, sometimes(1, len(values)), len(values)])))
    return calls, values


def test_the_check_agrees_with_the_definition():
    verdicts = collections.Counter()
    for seed in range(2000):
        calls, last = history(random.Random(seed))
        expected = is_linearizable(calls, last)
        assert (violations(calls, last) == []) == expected, f"seed {seed}: {calls}, {last}"
        verdicts[expected] += 1
    assert min(verdicts[True], verdicts[False]) > 400
