"""The emulated network of a program: sockets, asyncio transports, TLS and an ASGI server.

No real socket is opened. Data leaves as packets, and a scheduler decides when each arrives.
`os_rules` holds the behaviour that all schedulers share. `node_messages` and `request_bridge`
connect programs with nodes and scripts.
"""
