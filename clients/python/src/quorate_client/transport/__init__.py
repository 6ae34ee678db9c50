"""Sends requests to the nodes: connections, retries and batches."""
