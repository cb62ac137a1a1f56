"""For type checkers only: at run time this name is `happysim.invariants` itself."""

from happysim.invariants import *  # noqa: F403 - that is what an alias is for
