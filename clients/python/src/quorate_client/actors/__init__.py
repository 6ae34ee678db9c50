"""Declares actors, and sends messages to them. `worker.runs.turn` executes them."""
