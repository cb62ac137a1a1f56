"""For type checkers only: at run time this name is `happysim.networks` itself."""

from happysim.networks import *  # noqa: F403 - that is what an alias is for
