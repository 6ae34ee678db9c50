"""The scenario `overload`."""
