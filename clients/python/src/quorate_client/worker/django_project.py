"""Loads the Django project of a worker. Import it only if Django is installed."""

from __future__ import annotations

import django
from django.apps import apps
from django.conf import settings
from django.db import connections

ENTRIES = {"quorate_client.django", "quorate_client.django.apps.QuorateConfig"}


def set_up() -> None:
    """Loads the project, if it has installed Quorate's app."""
    if not ENTRIES & set(settings.INSTALLED_APPS):
        return
    if not apps.ready:
        django.setup()
    # A child process opens its own.
    connections.close_all()
