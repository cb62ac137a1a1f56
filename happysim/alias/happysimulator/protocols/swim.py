"""For type checkers only: at run time this name is `happysim.protocols.swim` itself."""

from happysim.protocols.swim import *  # noqa: F403 - that is what an alias is for
