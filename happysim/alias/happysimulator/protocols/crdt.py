"""For type checkers only: at run time this name is `happysim.protocols.crdt` itself."""

from happysim.protocols.crdt import *  # noqa: F403 - that is what an alias is for
