"""Declares tasks and their schedules, sends them, and waits for their results."""
