"""For type checkers only: at run time this name is `happysim.protocols.lock` itself."""

from happysim.protocols.lock import *  # noqa: F403 - that is what an alias is for
