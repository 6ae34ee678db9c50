from . import install as install
from django.apps import AppConfig

class QuorateConfig(AppConfig):
    name: str
    label: str
    verbose_name: str
    def ready(self) -> None: ...
