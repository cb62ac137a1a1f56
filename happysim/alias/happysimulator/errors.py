"""For type checkers only: at run time this name is `happysim.errors` itself."""

from happysim.errors import *  # noqa: F403 - that is what an alias is for
