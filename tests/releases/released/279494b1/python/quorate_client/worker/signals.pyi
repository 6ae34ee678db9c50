import functools

@functools.cache
def reset_in_forks() -> None: ...
