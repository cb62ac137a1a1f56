"""For type checkers only: at run time this name is `happysim.protocols.cluster` itself."""

from happysim.protocols.cluster import *  # noqa: F403 - that is what an alias is for
