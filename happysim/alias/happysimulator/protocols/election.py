"""For type checkers only: at run time this name is `happysim.protocols.election` itself."""

from happysim.protocols.election import *  # noqa: F403 - that is what an alias is for
