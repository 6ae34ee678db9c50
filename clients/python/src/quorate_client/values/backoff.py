"""The pause between attempts that keep failing."""


def backoff(first: float, doublings: int, limit: float) -> float:
    """`first`, doubled so many times, but at most `limit`. The caller adds the jitter that it needs."""
    # A much larger power would overflow a float.
    return min(first * 2.0 ** min(doublings, 60), limit)
