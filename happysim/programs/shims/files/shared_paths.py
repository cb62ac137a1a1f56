"""Notices programs that try to share files, although each has a disk of its own."""

from __future__ import annotations

from happysim.model.note import approximation, assumption, doubt
from happysim.programs.fidelity.system import SHARED
from happysim.programs.loop import Loop
from happysim.programs.shims.files.overlay import parent_of

# The kinds of access to a path. An access is recorded as one of these characters and the path.
CHANGES = "!"
USES = "?"
LISTS = "*"
_CHANGES_ENTRY = "+"
_DECLARES = "@"
# The pairs of accesses to one path that would affect each other on a shared disk.
_CONFLICTS = {CHANGES: USES, USES: CHANGES, LISTS: _CHANGES_ENTRY, _CHANGES_ENTRY: LISTS}
_OWN_FOLDER = doubt(
    approximation(
        "programs name the same folder, but each had a private copy of it; to share files, make "
        "them threads of one program",
        "private files",
    ),
    waiver=SHARED.waiver,
    place="program",
)


def note_own_disk(loop: Loop) -> None:
    """Note in the verdict that other programs, if any, cannot see the files of `loop`'s program."""
    if _has_others(loop):
        text = f"other programs did not see the files that {loop.config.name} wrote"
        loop.note(assumption(text, "private files"))


def record_folder(loop: Loop, folder: str) -> None:
    """Record that the program on `loop` uses the `folder` that it has declared.

    If another program uses it too, the verdict gets a doubt. The servers of a suite are exempt,
    because they stand for different machines.
    """
    note_own_disk(loop)
    if loop.config.has_own_machine:
        return
    loop.config.notes.facts.add((loop.config.name, _DECLARES + folder))
    if _is_recorded_by_other(loop, _DECLARES + folder) or _is_recorded_by_other(
        loop, USES + folder
    ):
        loop.note(_OWN_FOLDER)


def _is_recorded_by_other(loop: Loop, access: str) -> bool:
    config = loop.config
    return any((name, access) in config.notes.facts for name in config.names if name != config.name)


def _has_others(loop: Loop) -> bool:
    return len(loop.config.names) - len(loop.config.servers) > 1


def record(loop: Loop, how: str, path: str) -> None:
    """Record that the program on `loop` changes, uses or lists `path`, as `how` says.

    If another program would have noticed that on a shared disk, note an approximation in the
    verdict.
    """
    config = loop.config
    facts = config.notes.facts
    if (config.name, how + path) in facts or config.has_own_machine or not _has_others(loop):
        return
    facts.add((config.name, how + path))
    if _is_recorded_by_other(loop, _CONFLICTS[how] + path):
        loop.note(SHARED.note())
    if how == USES and _is_recorded_by_other(loop, _DECLARES + path):
        loop.note(_OWN_FOLDER)
    if how == USES:
        record(loop, USES, parent_of(path))
    elif how == CHANGES:
        record(loop, _CHANGES_ENTRY, parent_of(path))
