"""The harness of the checks and benchmarks that are written in Python. It needs only the standard library."""
