"""For type checkers only: at run time this name is `happysim.smt.quorums` itself."""

from happysim.smt.quorums import *  # noqa: F403 - that is what an alias is for
