"""Declares, starts and replays workflows. `worker.runs.execution` runs their steps.

A caller uses `definition` and `handle`. A workflow's function uses `context`, which asks `playback` for each operation.
docs/internals/architecture.md follows a step from there to the log and back.
"""
