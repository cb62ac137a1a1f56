"""Doubts a SQLite database whose settings let a crash undo a commit, which is not emulated.

The guarantees are at https://www.sqlite.org/pragma.html#pragma_synchronous.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.model.note import Note, approximation, doubt
from happysim.programs.shims.files.overlay import is_below
from happysim.programs.shims.files.virtual_disk import VirtualDisk

# Values of `PRAGMA synchronous`.
_OFF = 0
_NORMAL = 1


def note_weak_settings(disk: VirtualDisk, ask: Callable[[str], Any]) -> None:
    """Add a doubt if a crash could harm a database on `disk` that a connection has just written.

    `ask` runs SQL on that connection.
    """
    faults = disk.loop.config.faults
    if not (faults.crashes and disk.declared):
        return
    for _, name, file in ask("pragma database_list"):
        if not is_below(file.removeprefix(disk.overlay.root), disk.declared):
            continue
        schema = name.replace('"', '""')
        ((journal,),) = ask(f'pragma "{schema}".journal_mode')
        ((level,),) = ask(f'pragma "{schema}".synchronous')
        if journal in ("off", "memory"):
            disk.loop.note(_doubt(f"journal_mode={journal.upper()}", "journal_mode=WAL"))
        elif faults.tracks_writes and level == _OFF:
            disk.loop.note(_doubt("synchronous=OFF", "synchronous=FULL"))
        elif faults.tracks_writes and level == _NORMAL and journal == "wal":
            disk.loop.note(_doubt("synchronous=NORMAL and journal_mode=WAL", "synchronous=FULL"))


def _doubt(setting: str, fix: str) -> Note:
    note = approximation(
        f"no crash harmed a commit of SQLite, although one can with {setting}",
        "durable SQLite commits",
    )
    return doubt(note, f"run PRAGMA {fix}", waiver="sqlite-commits", place="program")
