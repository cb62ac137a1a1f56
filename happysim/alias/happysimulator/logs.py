"""For type checkers only: at run time this name is `happysim.logs` itself."""

from happysim.logs import *  # noqa: F403 - that is what an alias is for
