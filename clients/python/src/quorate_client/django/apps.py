"""The entry of `INSTALLED_APPS`."""

from __future__ import annotations

from django.apps import AppConfig
from django.conf import settings
from django.utils.module_loading import autodiscover_modules, import_string

from ..current import framework
from . import install

install()


class QuorateConfig(AppConfig):
    name = "quorate_client.django"
    label = "quorate"
    verbose_name = "Quorate"

    def ready(self) -> None:
        # These schedules were declared before the integration was installed.
        for app in framework.apps:
            for name, schedule in app.declared_schedules.items():
                schedule.check_timezone(name)
        autodiscover_modules("tasks")
        # A backend declares its queues when it is created. Django would do that only on its first use.
        backends = getattr(settings, "TASKS", None)
        for alias, params in backends.items() if isinstance(backends, dict) else ():
            if isinstance(params, dict) and params.get("BACKEND", "").startswith(self.name):
                import_string(params["BACKEND"])(alias, params)
