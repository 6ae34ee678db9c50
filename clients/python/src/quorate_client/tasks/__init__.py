"""Names tasks, sends them, and waits for their results."""
