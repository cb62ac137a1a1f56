"""For type checkers only: at run time this name is `happysim.protocols.chain` itself."""

from happysim.protocols.chain import *  # noqa: F403 - that is what an alias is for
