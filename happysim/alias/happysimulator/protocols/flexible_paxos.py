"""For type checkers only: at run time this name is `happysim.protocols.flexible_paxos` itself."""

from happysim.protocols.flexible_paxos import *  # noqa: F403 - that is what an alias is for
