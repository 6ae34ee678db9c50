INSTALLED_APPS = ["quorate_client.django", ...]
QUORATE = {"nodes": ["http://n1:8080", "http://n2:8080", "http://n3:8080"]}  # the arguments of Quorate(…)
