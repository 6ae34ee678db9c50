"""Measures the memory of nodes under large documents, and under the worst requests."""
