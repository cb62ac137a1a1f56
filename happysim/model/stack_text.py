"""Formats tracebacks and await chains."""

from __future__ import annotations

import sysconfig
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

from happysim.model.raised import Line, Stack
from happysim.sandbox.source_files import source_line

_STACKS_MAX = 12
# The middle of a longer sequence of frames is omitted. An exception explains much by itself,
# whereas any frame of an await chain may be the one that holds a lock.
_LINES_MAX, _LIBRARY_LINES_MAX = 30, 8
_ENDING_LINES_MAX = 4
_SITE_FOLDERS = ("site-packages", "dist-packages")


def stack_lines(stacks: Sequence[Stack]) -> list[str]:
    """Format `stacks`. Equal ones are shown once."""
    counts = Counter(stacks)
    lines: list[str] = []
    for stack, count in list(counts.items())[:_STACKS_MAX]:
        lines += _stack_lines(stack._replace(title=stack.title + _times(count)))
    if len(counts) > _STACKS_MAX:
        lines.append(f"and {len(counts) - _STACKS_MAX} more")
    return lines


def _stack_lines(stack: Stack) -> Iterator[str]:
    yield f"{stack.title}:"
    library_max = _LINES_MAX if stack.is_blocked else _LIBRARY_LINES_MAX
    yield from (f"  {each}" for each in _frame_lines(stack.lines, library_max))
    yield from (f"  {each}" for each in stack.ending.splitlines()[:_ENDING_LINES_MAX])
    for cause in stack.causes:
        yield from (f"  {each}" for each in _stack_lines(cause))


def _frame_lines(lines: Sequence[Line], library_max: int) -> Iterator[str]:
    """Format the stack frames `lines`, starting at the first one in the user's code.

    Long stretches lose their middle; of library frames, about `library_max` in a row are kept.
    """
    first = next((at for at, each in enumerate(lines) if each.is_own), 0)
    repeated = [(line, len([*same])) for line, same in groupby(lines[first:])]
    for is_own, group in groupby(repeated, lambda each: each[0].is_own):
        texts = [_frame_text(*each) for each in group]
        half = (_LINES_MAX if is_own else library_max) // 2
        if len(texts) > 2 * half + 1:
            texts[half:-half] = [f"... {len(texts) - 2 * half} more frames"]
        yield from "\n".join(texts).splitlines()


def _times(count: int) -> str:
    return f" ({count} times)" if count > 1 else ""


def _frame_text(line: Line, count: int) -> str:
    source = source_line(line.file, line.number).strip() if line.is_own else ""
    place = f"{_short(line.file)}:{line.number}, in {line.function}"
    return f"{place}{_times(count)}\n    {source}".rstrip()


def _short(file: str) -> str:
    """Return `file` relative to the folder of installed packages, of Python, or the current one."""
    path = Path(file)
    roots = [each for each in path.parents if each.name in _SITE_FOLDERS]
    for root in (*roots, Path(sysconfig.get_path("stdlib")), Path.cwd()):
        if path.is_relative_to(root):
            return path.relative_to(root).as_posix()
    return file
