"""Notices programs that try to share files, although each has a disk of its own."""

from __future__ import annotations

from happysim.model.note import assumption
from happysim.programs.fidelity.system import SHARED
from happysim.programs.loop import Loop
from happysim.programs.shims.files.overlay import is_below, parent_of

# The kinds of access to a path. An access is recorded as one of these characters and the path.
CHANGES, USES, LISTS = "!", "?", "*"


def note_own_disk(loop: Loop) -> None:
    """Note in the verdict that other programs, if any, cannot see the files of `loop`'s program."""
    if _has_others(loop):
        text = f"other programs did not see the files that {loop.config.name} wrote"
        loop.note(assumption(text, "private files"))


def _has_others(loop: Loop) -> bool:
    return len(loop.config.names) - len(loop.config.servers) > 1


def record(loop: Loop, how: str, path: str) -> None:
    """Record that the program on `loop` changes, uses or lists `path`, as `how` says.

    If another program would have noticed that on a shared disk, note an approximation in the
    verdict.
    """
    config = loop.config
    if not _has_others(loop) or (config.name, how + path) in config.notes.facts:
        return
    config.notes.facts.add((config.name, how + path))
    for name, fact in config.notes.facts:
        if name != config.name and (_is_seen(fact, how + path) or _is_seen(how + path, fact)):
            loop.note(SHARED.note())


def _is_seen(change: str, use: str) -> bool:
    """Return whether the recorded access `change` would affect `use` on a shared disk.

    Each is a path, prefixed by one character for the kind of access: change, use or listing.
    """
    if change[0] != CHANGES:
        return False
    if use[0] == LISTS:
        return parent_of(change[1:]) == use[1:]
    return use[0] == USES and is_below(use[1:], change[1:])
