"""Real servers, such as Redis, as processes of a world. Each implements `server_engine.Engine`.

- `private_server`, `virtual_clock`: a private server process, and its clock.
- `machine`: its cached transitions. `server_cache`: the same, as a search of programs needs them.
- `server_view`: the server as a property reads it. `data_reader`: its keys or rows, for diagrams.
- `relay`: the same server for drivers outside any program, as in imports and fixtures.
- `scenario_guard`: keeps the drivers in a scenario function from connecting.
- `redis/`, `postgres/`: the two engines.

The client's side of a connection is in `net/server_link.py`, and the choices are in
`schedulers/search/with_servers.py`.
"""
