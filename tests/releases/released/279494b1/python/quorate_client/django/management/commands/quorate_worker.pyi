import argparse
from ... import discovery as discovery
from ....worker import cli as cli
from django.core.management.base import BaseCommand
from typing import Any

class Command(BaseCommand):
    help: str
    def add_arguments(self, parser: argparse.ArgumentParser) -> None: ...
    def handle(self, *args: Any, **options: Any) -> None: ...
