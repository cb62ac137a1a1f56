"""Silences "coroutine was never awaited" for the coroutines of a run that was discarded.

Such a run stops wherever the search has left it, so the warning would blame correct code.
"""

from __future__ import annotations

import sys
import warnings
from typing import Any

from happysim.sandbox.intercept import here

# How many frames of its origin a coroutine of a run records. asyncio's debug mode records ten.
_MARK = 1
_warn = vars(warnings)["_warn_unawaited_coroutine"]


def mark_coroutines() -> int:
    """Mark the coroutines that this thread creates from now on. Return the previous setting."""
    before = sys.get_coroutine_origin_tracking_depth()
    sys.set_coroutine_origin_tracking_depth(_MARK)
    return before


def _warn_unless_left_over(coroutine: Any) -> None:
    is_running = hasattr(here.surroundings, "loop")
    if is_running or len(coroutine.cr_origin or ()) != _MARK:
        _warn(coroutine)


vars(warnings)["_warn_unawaited_coroutine"] = _warn_unless_left_over
