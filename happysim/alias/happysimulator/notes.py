"""For type checkers only: at run time this name is `happysim.notes` itself."""

from happysim.notes import *  # noqa: F403 - that is what an alias is for
