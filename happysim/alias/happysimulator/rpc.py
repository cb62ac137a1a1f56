"""For type checkers only: at run time this name is `happysim.rpc` itself."""

from happysim.rpc import *  # noqa: F403 - that is what an alias is for
