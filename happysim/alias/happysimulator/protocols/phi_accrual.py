"""For type checkers only: at run time this name is `happysim.protocols.phi_accrual` itself."""

from happysim.protocols.phi_accrual import *  # noqa: F403 - that is what an alias is for
