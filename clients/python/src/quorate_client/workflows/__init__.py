"""Declares, starts and replays workflows. `worker.runs.execution` runs their steps."""
