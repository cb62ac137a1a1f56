"""Checks unmodified asyncio programs by controlling every source of nondeterminism.

Each entry imports only those before it:

- `scheduler`, `loop`: the interface that decides what happens next, and the event loop that obeys.
- `heap/`: state fingerprints, and the mutable objects that a program can reach.
- `net/`: emulated sockets, transports and an ASGI server.
- `shims/`: emulated clocks, randomness, files and libraries.
- `states/`: running instances of one program, and its cached transitions.
- `schedulers/`: the search, the simulation and the single run.
- `program`: the public entry point.
"""

from happysim.programs.program import Program, program

__all__ = ["Program", "program"]
