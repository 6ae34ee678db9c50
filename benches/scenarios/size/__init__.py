"""Measures how the costs of a cluster change with ten times the data."""
