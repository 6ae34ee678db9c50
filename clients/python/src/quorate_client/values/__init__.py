"""Converts Python values, durations and keys to the JSON of the API, and back. Uses no I/O."""
