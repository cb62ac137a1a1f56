"""Real servers, such as Redis, as processes of a world. `programs/engine.py` is their interface.

- `process`, `preload`: a private server process, and its virtual clock.
- `machine`: its cached transitions. `states`: the same, as a search of programs needs them.
- `data`: a server's keys or rows as plain data, for diagrams.
- `outside`: the same server for drivers outside any program, as in imports and fixtures.
- `redis/`: the engine for Redis.

The client's side of a connection is in `net/server_link.py`, and the choices are in
`schedulers/with_servers.py`.
"""
