"""uvloop, which is rejected because a program must run on happysim's event loop."""

from __future__ import annotations

from happysim.programs.library import Library
from happysim.programs.shims.table import reject_own_loop

_ENTRY_POINTS = "uvloop:run", "uvloop:install", "uvloop:new_event_loop"

DECLARED = [
    Library("uvloop", is_framework=True, shims=dict.fromkeys(_ENTRY_POINTS, reject_own_loop))
]
