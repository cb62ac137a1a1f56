"""For type checkers only: at run time this name is `happysim.testing` itself."""

from happysim.testing import *  # noqa: F403 - that is what an alias is for
