"""For type checkers only: at run time this name is `happysim.objects` itself."""

from happysim.objects import *  # noqa: F403 - that is what an alias is for
