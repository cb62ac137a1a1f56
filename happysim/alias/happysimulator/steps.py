"""For type checkers only: at run time this name is `happysim.steps` itself."""

from happysim.steps import *  # noqa: F403 - that is what an alias is for
