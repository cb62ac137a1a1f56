"""For type checkers only: at run time this name is `happysim.proofs` itself."""

from happysim.proofs import *  # noqa: F403 - that is what an alias is for
