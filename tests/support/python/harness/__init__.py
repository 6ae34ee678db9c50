"""The harness of the checks and benchmarks that are written in Python.

It needs only the standard library. The client's tests also run it on Python 3.10.
"""
