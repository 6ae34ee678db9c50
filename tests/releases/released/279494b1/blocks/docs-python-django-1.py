INSTALLED_APPS = ["quorate_client.django", ...]
QUORATE = {"nodes": ["http://127.0.0.1:8080", "http://127.0.0.1:8081", "http://127.0.0.1:8082"]}
