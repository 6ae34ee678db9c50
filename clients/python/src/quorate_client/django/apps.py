"""The entry of `INSTALLED_APPS`."""

from __future__ import annotations

from django.apps import AppConfig
from django.utils.module_loading import autodiscover_modules

from . import install

install()


class QuorateConfig(AppConfig):
    name = "quorate_client.django"
    label = "quorate"
    verbose_name = "Quorate"

    def ready(self) -> None:
        autodiscover_modules("tasks")
