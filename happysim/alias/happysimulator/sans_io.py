"""For type checkers only: at run time this name is `happysim.sans_io` itself."""

from happysim.sans_io import *  # noqa: F403 - that is what an alias is for
