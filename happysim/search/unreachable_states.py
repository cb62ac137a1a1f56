"""Errors of user code in states that may be unreachable.

The search over sets of states and dead-message elimination call handlers and properties in states
that no run may reach. They set any error aside there. If the state is reachable, a run to it makes
the same call, and raises the error.
"""

from __future__ import annotations

from happysim.errors import HappysimError, InternalError
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, owner_of_file

# The seconds after which a call in such a state is abandoned, because it may never return.
CALL_SECONDS_MAX = 3.0


def raise_unless_of_user_code(error: BaseException) -> None:
    """Raise `error` again if it is an interrupt, or a signal or a bug of happysim."""
    if isinstance(error, KeyboardInterrupt | MemoryError | InternalError):
        raise error
    if isinstance(error, HappysimError):
        return
    if type(error).__module__.startswith("happysim."):
        raise error
    files = (entry.tb_frame.f_code.co_filename for entry in entries_of(error))
    if all(owner_of_file(file) in (Owner.ENGINE, Owner.PYTHON) for file in files):
        raise error
