"""Checks unmodified asyncio and threaded programs by controlling every source of nondeterminism.

Each entry imports only those before it:

- `fidelity/`: the table of what is exact, approximated or rejected.
- `library`: the table of facts about third-party libraries, which `libraries/` fills.
- `horizon`: how far daemons go on after the other programs have ended.
- `scheduler`: the interface that decides what happens next.
- `heap/`: state fingerprints, and the mutable objects that a program can reach.
- `threads/`: real threads that run one at a time, and their locks.
- `clock`, `timers`, `tasks`, `loop`: the event loop that obeys the scheduler.
- `net/`: emulated sockets, transports and an ASGI server.
- `shims/`: emulated clocks, randomness, files and other parts of the standard library.
- `libraries/`: one file for each third-party library, with its shims and rules.
- `compiled_code_guard`: keeps compiled drivers away from the real network.
- `states/`: running instances of one program, and its cached transitions.
- `server_engine`, `servers/`: real servers, such as Redis, as cached state machines.
- `schedulers/`: the search, the simulation and the single run.
- `program`, `server`: the public entry points.
"""

import sys

from happysim.programs import libraries  # noqa: F401 - fills the table of libraries
from happysim.programs.program import Program, program
from happysim.sandbox.intercept import log_clocks
from happysim.sandbox.logged_imports import LoggedImports

__all__ = ["Program", "program"]

# So that the clock readings of the modules that are imported from now on are logged.
log_clocks()
sys.meta_path.insert(0, LoggedImports())
