"""For type checkers only: at run time this name is `happysim.protocols.paxos` itself."""

from happysim.protocols.paxos import *  # noqa: F403 - that is what an alias is for
