"""The three implementations of `Scheduler`, and the nodes that put programs into a world.

- Exhaustive search: `search` lists the choices and `transition` applies one. `node` runs programs
  alone, and `search_with_nodes` beside nodes and scripts.
  A `journal` lets a random run take the same steps on live instances, and the search repeat it.
- Simulation in virtual time: `simulation`, over the reliable `channel`.
- One random run, without states: `single_run`, on `random_run`.
- Real servers: `with_servers` in a search, and `served_run` in a random run. Stalls: `pauses`.
"""
