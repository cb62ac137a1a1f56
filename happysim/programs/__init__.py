"""Ordinary asyncio programs as processes of a world: every order of what may happen to them.

A program is a state machine of its own, so its code runs once for each of its states and inputs.
Time and the network between programs are plain data.

- One program: `loop` moves only where it is told what has happened; `sockets`, `wires` and
  `network_loop` are its network, `files` and `databases` its disk, `surroundings` its clocks and
  chance, `libraries` what libraries find, `isolation` its globals. `running` puts these together.
- Its states: `content` says what makes two of them one, `states` remembers the steps between them.
  `connections` makes them fewer, and `spare_runs` the steps cheaper.
- All programs of a world: `zone` says what may happen next, `system` lets it happen, and `node` is
  the node that does so. `once` makes a single run, without states.
- Each as a node of its own (`members`): `joint` in a search beside nodes, `timed` and `channel` in
  a simulation. `mail` and `exchange` carry the messages of nodes and scripts.
"""

from happysim.programs.program import Program, program

__all__ = ["Program", "program"]
