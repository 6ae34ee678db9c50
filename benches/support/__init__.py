"""The loads and apps of the scenarios. tests/support/python starts their nodes."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
