"""For type checkers only: at run time this name is `happysim.specifications` itself."""

from happysim.specifications import *  # noqa: F403 - that is what an alias is for
