"""Generates the reference pages of the manual from the source and from the binary."""
