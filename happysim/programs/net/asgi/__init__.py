"""An ASGI server for HTTP and WebSockets, on emulated sockets."""
