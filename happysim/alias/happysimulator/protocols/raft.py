"""For type checkers only: at run time this name is `happysim.protocols.raft` itself."""

from happysim.protocols.raft import *  # noqa: F403 - that is what an alias is for
