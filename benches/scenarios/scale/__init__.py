"""Measures how the cost of an order changes with the number of nodes and shards."""
