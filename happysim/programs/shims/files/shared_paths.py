"""Notices programs that try to share files, although each has a disk of its own."""

from __future__ import annotations

from happysim.model.note import assumption
from happysim.programs.fidelity.system import SHARED
from happysim.programs.loop import Loop
from happysim.programs.shims.files.overlay import is_below, parent_of

# What a program has done with a path. It is the first character of a fact.
CHANGES, USES, LISTS = "!", "?", "*"


def note_own_disk(loop: Loop) -> None:
    """Note that the files of the program of `loop` are its own, if there are other programs."""
    if _has_others(loop):
        text = f"other programs did not see the files that {loop.config.name} wrote"
        loop.note(assumption(text, "private files"))


def _has_others(loop: Loop) -> bool:
    return len(loop.config.names) - len(loop.config.servers) > 1


def record(loop: Loop, how: str, path: str) -> None:
    """Note what the program of `loop` has done with `path`, in any run."""
    config = loop.config
    if not _has_others(loop) or (config.name, how + path) in config.notes.facts:
        return
    config.notes.facts.add((config.name, how + path))
    for name, fact in config.notes.facts:
        if name != config.name and (_is_seen(fact, how + path) or _is_seen(how + path, fact)):
            loop.note(SHARED.note())


def _is_seen(change: str, use: str) -> bool:
    """Return whether the fact `change` would show in the fact `use` on a shared disk."""
    if change[0] != CHANGES:
        return False
    if use[0] == LISTS:
        return parent_of(change[1:]) == use[1:]
    return use[0] == USES and is_below(use[1:], change[1:])
