"""For type checkers only: at run time this name is `happysim.protocols.requests` itself."""

from happysim.protocols.requests import *  # noqa: F403 - that is what an alias is for
