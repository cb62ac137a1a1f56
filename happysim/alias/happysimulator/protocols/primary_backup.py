"""For type checkers only: at run time this name is `happysim.protocols.primary_backup` itself."""

from happysim.protocols.primary_backup import *  # noqa: F403 - that is what an alias is for
