"""For type checkers only: at run time this name is `happysim.protocols.machine` itself."""

from happysim.protocols.machine import *  # noqa: F403 - that is what an alias is for
