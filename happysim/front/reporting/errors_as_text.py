"""Formats an exception with the lines of the user's code that led to it."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from pathlib import Path

from happysim.content import wrong_calls
from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.front.reporting.setup_mistakes import summary_of
from happysim.kernel.switch import KernelError
from happysim.sandbox.ownership import Owner, owner_of_file


def error_as_text(error: BaseException, suite_place: str = "") -> str:
    """Format `error`: its message, its notes, and the lines of the user's code that led to it.

    A `HappysimError` explains itself, so it gets only one line of code. For any other error, all of
    the user's frames are listed, or the whole traceback if there are none.

    `suite_place` is the file and line that make the built-in suite in which it has happened. Its
    line of code is then in the user's own files, or else that place stands for it.
    """
    notes = [f"  {note}" for note in getattr(error, "__notes__", ())]
    ours = isinstance(error, HappysimError | KernelError)
    message = str(error) if ours else summary_of(error)
    # If a property raised or an import failed, the user's frames are in the cause.
    frames = _own_frames(error.__cause__) if ours and error.__cause__ else []
    frames = frames or _own_frames(error)
    if ours and suite_place:
        frames = [frame for frame in frames if owner_of_file(frame.filename) is Owner.USER]
        notes += [] if frames else [f"  at {suite_place}, which makes the suite"]
    elif ours:  # A suite rejects an argument inside its own code, below the user's call.
        outside = [frame for frame in frames if owner_of_file(frame.filename) is not Owner.PROTOCOL]
        frames = outside or frames
    if not frames and not ours:
        return plain("".join(traceback.format_exception(error)).rstrip())
    places = [_place(frame) for frame in (frames[-1:] if ours else frames)]
    return plain("\n".join([message, *notes, *places]))


def causes_of(error: BaseException | None, seen: set[int]) -> Iterator[BaseException]:
    """Yield the causes of `error`, the innermost first, and then `error`; none that is `seen`."""
    if error is not None and id(error) not in seen:
        seen.add(id(error))
        inner = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
        for each in (*inner, error.__cause__ or error.__context__):
            yield from causes_of(each, seen)
        yield error


def short_path(path: Path, here: Path | None = None) -> str:
    """Return `path` relative to `here`, by default the current directory, if it is inside it."""
    here = here or Path.cwd()
    return (path.relative_to(here) if path.is_relative_to(here) else path).as_posix()


def _place(frame: traceback.FrameSummary) -> str:
    source = f"\n      {frame.line}" if frame.line else ""
    return f"  at {short_path(Path(frame.filename))}:{frame.lineno}, in {frame.name}{source}"


def _own_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """Return the user's frames: those that happysim called, without library frames."""
    stack = traceback.extract_tb(error.__traceback__)
    frames = [frame for frame in stack if frame.filename != wrong_calls.__file__]
    owners = [owner_of_file(frame.filename) for frame in frames]
    first = owners.index(Owner.ENGINE) if Owner.ENGINE in owners else 0
    hidden = Owner.ENGINE, Owner.PYTHON, Owner.GENERATED
    pairs = zip(frames[first:], owners[first:], strict=True)
    return [frame for frame, owner in pairs if owner not in hidden]
