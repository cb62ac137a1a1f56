"""`happysim try`: looks for race conditions in an ASGI app without any property from the user."""
