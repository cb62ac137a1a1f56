"""For type checkers only: at run time this name is `happysim.strategies` itself."""

from happysim.strategies import *  # noqa: F403 - that is what an alias is for
