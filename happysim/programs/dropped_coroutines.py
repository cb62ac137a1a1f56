"""Doubts a program that calls an `async def` function, and drops the coroutine at once."""

from __future__ import annotations

import sys
from pathlib import Path
from traceback import walk_stack
from typing import Any

from happysim.model.note import doubt, vacuous
from happysim.sandbox.ownership import Owner


def note_if_dropped(loop: Any, coroutine: Any) -> None:
    """Add a doubt to `loop` if the user's line that has made the unstarted `coroutine` drops it.

    One that ends elsewhere may have been meant for a task that was cancelled before it began.
    """
    # A test often gives code an `AsyncMock` for an object whose methods are not all coroutines.
    if loop.is_over or coroutine.__qualname__.startswith("AsyncMockMixin."):
        return
    ownership = loop.config.ownership
    frames = (frame for frame, _ in walk_stack(sys._getframe()))
    frame = next((each for each in frames if ownership.of_frame(each) is not Owner.ENGINE), None)
    if frame is None or ownership.of_frame(frame) is not Owner.USER:
        return
    file = frame.f_code.co_filename
    if (file, frame.f_lineno, frame.f_code.co_name) not in (coroutine.cr_origin or ())[:1]:
        return
    name = coroutine.__name__
    note = vacuous(f"{name}() is never awaited ({Path(file).name}, line {frame.f_lineno})")
    loop.note(doubt(note, "add `await`", waiver=f"unawaited:{name}", place="program"))
