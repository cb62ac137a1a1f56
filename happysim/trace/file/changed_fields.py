"""The fields that a trace lists below a step, without the long parts that it has not changed.

Otherwise each entry of a log would be repeated in every later step. A step's digest still covers
the whole state.
"""

from __future__ import annotations

import re
from collections import Counter
from itertools import groupby

from happysim.trace.changes import Change, changes
from happysim.worlds.tables.rows import BACKUPS
from happysim.worlds.world import World

# It stands for a part of a value that was there before the step.
UNCHANGED = "<unchanged>"
# Values are compared in pieces: the text up to the next comma, or a part of a long string.
_PIECE = re.compile(r".{1,40}?, |.{1,40}", re.DOTALL)
# Up to this many unchanged pieces in a row are written, so the values of most models stay whole.
_UNCHANGED_MAX = 48
# The pieces that stay on each side of those that are left out.
_CONTEXT = 2
# These hold every earlier version of the durable fields, which earlier steps have listed.
_OLD_VERSIONS = (BACKUPS, "unsynced")
_OLD_VERSIONS_CHARACTERS_MAX = 200


def changed_fields(before: World, after: World) -> tuple[tuple[str, str], ...]:
    """Return the name and the text of each field to list for a step from `before` to `after`."""
    return tuple(
        (f"{change.node}.{change.field}", _text_of(change, after))
        for change in changes(before, after, repeats=False)
        if not _has_many_old_versions(change)
    )


def _text_of(change: Change, world: World) -> str:
    if change.field == "options" and world.tables.has_programs:
        return change.after_text  # A replay reads a program's pending events from it.
    return abbreviated(change.before_text, change.after_text)


def _has_many_old_versions(change: Change) -> bool:
    return change.field in _OLD_VERSIONS and len(change.after_text) > _OLD_VERSIONS_CHARACTERS_MAX


def abbreviated(before: str, after: str) -> str:
    """Return the text `after`, with `UNCHANGED` for each long part that `before` has too."""
    unmatched = Counter(_PIECE.findall(before))

    def match(piece: str) -> bool:
        unmatched[piece] -= 1
        return unmatched[piece] >= 0

    kept: list[str] = []
    for is_unchanged, group in groupby(_PIECE.findall(after), match):
        pieces = list(group)
        if is_unchanged and len(pieces) > _UNCHANGED_MAX:
            pieces[_CONTEXT:-_CONTEXT] = [f"{UNCHANGED}, "]
        kept += pieces
    return "".join(kept)
