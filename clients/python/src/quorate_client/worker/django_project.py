"""Loads the Django project of a worker. Import it only if Django is installed."""

from __future__ import annotations

import functools
import logging

import django
from django.apps import apps
from django.conf import settings
from django.db import connections
from django.urls import get_resolver

log = logging.getLogger("quorate.worker")

ENTRIES = {"quorate_client.django", "quorate_client.django.apps.QuorateConfig"}


def set_up() -> None:
    """Loads the project, if it has installed Quorate's app."""
    if not ENTRIES & set(settings.INSTALLED_APPS):
        return
    if not apps.ready:
        django.setup()
    _import_urls()
    # A child process opens its own.
    connections.close_all()


@functools.cache
def _import_urls() -> None:
    """Views declare tasks and connect signal receivers, too. Django imports them only for its checks or a request."""
    if not getattr(settings, "ROOT_URLCONF", None):
        return
    try:
        _ = get_resolver().url_patterns
    except Exception:
        # A worker's machine may lack packages that only the views need.
        log.exception("the URLs cannot be imported, so the tasks and signal receivers of the views are missing")
