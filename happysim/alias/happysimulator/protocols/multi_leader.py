"""For type checkers only: at run time this name is `happysim.protocols.multi_leader` itself."""

from happysim.protocols.multi_leader import *  # noqa: F403 - that is what an alias is for
