"""For type checkers only: at run time this name is `happysim.suites` itself."""

from happysim.suites import *  # noqa: F403 - that is what an alias is for
