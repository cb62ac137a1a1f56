"""Formats an exception with the lines of the user's code that led to it."""

from __future__ import annotations

import traceback
from pathlib import Path

from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.sandbox.ownership import Owner, owner_of_file


def error_as_text(error: BaseException) -> str:
    """An error as text: its message, its notes, then the line of the person's code behind it.

    Errors of ours speak for themselves and get that line only; for any other, each frame of the
    person's code is listed, or the whole traceback where there is none.
    """
    notes = [f"  {note}" for note in getattr(error, "__notes__", ())]
    ours = isinstance(error, HappysimError)
    message = str(error) if ours else f"{type(error).__name__}: {error}"
    # A property that raised, or an import that failed, is the cause of the error of ours.
    frames = _own_frames(error.__cause__) if ours and error.__cause__ else []
    frames = frames or _own_frames(error)
    if not frames and not ours:
        return plain("".join(traceback.format_exception(error)).rstrip())
    places = [_place(frame) for frame in (frames[-1:] if ours else frames)]
    return plain("\n".join([message, *notes, *places]))


def short_path(path: Path) -> str:
    """A path as short as it can be from here."""
    here = Path.cwd()
    return str(path.relative_to(here) if path.is_relative_to(here) else path)


def _place(frame: traceback.FrameSummary) -> str:
    source = f"\n      {frame.line}" if frame.line else ""
    return f"  at {short_path(Path(frame.filename))}:{frame.lineno}, in {frame.name}{source}"


def _own_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """The frames of the person's code: below ours, and in no library of Python."""
    frames = traceback.extract_tb(error.__traceback__)
    owners = [owner_of_file(frame.filename) for frame in frames]
    first = owners.index(Owner.ENGINE) if Owner.ENGINE in owners else 0
    hidden = Owner.ENGINE, Owner.PYTHON, Owner.GENERATED
    pairs = zip(frames[first:], owners[first:], strict=True)
    return [frame for frame, owner in pairs if owner not in hidden]
