"""`manage.py quorate_worker`."""

from __future__ import annotations

import argparse
from typing import Any

from django.core.management.base import BaseCommand

from ....worker import cli, django_project
from ... import discovery


class Command(BaseCommand):
    help = "Runs the tasks of the project."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "app",
            nargs="?",
            default=f"{discovery.__name__}:app",
            help="module and variable of a Quorate object (all tasks of the project)",
        )
        cli.add_options(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        django_project.set_up()
        cli.supervise(argparse.Namespace(**options))
