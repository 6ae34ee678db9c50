TASKS = {"default": {"BACKEND": "quorate_client.django.TaskBackend", "QUEUES": ["default", "mail"]}}
