"""For type checkers only: at run time this name is `happysim.protocols.roll_call` itself."""

from happysim.protocols.roll_call import *  # noqa: F403 - that is what an alias is for
