"""For type checkers only: at run time this name is `happysim.clients` itself."""

from happysim.clients import *  # noqa: F403 - that is what an alias is for
