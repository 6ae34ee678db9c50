"""The surroundings of running code: its task, its trace, its web framework, and the hooks around it."""
