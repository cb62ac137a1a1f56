"""For type checkers only: at run time this name is `happysim.faults` itself."""

from happysim.faults import *  # noqa: F403 - that is what an alias is for
