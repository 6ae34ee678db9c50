SECRET_KEY = "for tests"
INSTALLED_APPS = ["quorate_client.django"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
TASKS = {
    "default": {"BACKEND": "quorate_client.django.TaskBackend", "QUEUES": ["default", "mail out"]},
    "other": {"BACKEND": "quorate_client.django.TaskBackend", "QUEUES": ["reports"], "OPTIONS": {"on_commit": False}},
}
