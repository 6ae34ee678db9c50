"""The resources of the HTTP API, with a method for each route."""
