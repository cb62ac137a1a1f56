"""For type checkers only: at run time this name is `happysim.protocols.client` itself."""

from happysim.protocols.client import *  # noqa: F403 - that is what an alias is for
