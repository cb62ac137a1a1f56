"""The emulated network of a program: sockets, asyncio transports, TLS and an ASGI server.

No real socket is opened. Data leaves as packets, and a scheduler decides when each arrives. `rules`
holds what all schedulers share; `mail` and `exchange` connect programs with nodes and scripts.
"""
