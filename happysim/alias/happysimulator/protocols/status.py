"""For type checkers only: at run time this name is `happysim.protocols.status` itself."""

from happysim.protocols.status import *  # noqa: F403 - that is what an alias is for
