"""Computes what a step changed in a Redis or PostgreSQL server: its keys or committed rows."""

from __future__ import annotations

import re
from collections.abc import Hashable

from happysim.content.describe import describe
from happysim.content.plain_text import count_of
from happysim.content.styled_text import clip
from happysim.content.value_diff import UNSET, Edit, How, edits
from happysim.trace.render.program_steps import local_of, servers_in
from happysim.worlds.world import World

_EDITS_MAX, _NAME_MAX = 8, 44
# A new value is not shown if this fraction of its words already appears in the command.
_SAID_MIN = 0.6
_WORD = re.compile(r"\w+")


class ServerEdits:
    """Tracks the data of each server through a run, and describes each change.

    A state is compared with the last one whose data could be read.
    """

    def __init__(self, first: World, becomes: str, dots: str) -> None:
        self._signs = becomes, dots
        self._names = servers_in(first)
        self._known: dict[str, tuple[str, dict[str, Hashable]]] = {}

    def notes(self, after: World, event: str, column: str) -> list[str]:
        """Return a line for each change of the servers' data in `after` since the last call.

        Changes that are obvious from the command `event` are left out. A change in a server other
        than `column`, whose step this is, is prefixed with the server's name.
        """
        found: list[str] = []
        for name in self._names:
            news = [each for each in self._edits(after, name) if not _is_implied(each, event)]
            news.sort(key=lambda each: UNSET in (each.before, each.after))
            prefix = "" if name == column else f"{name}: "
            found += [prefix + each.text(*self._signs) for each in news[:_EDITS_MAX]]
            if len(news) > _EDITS_MAX:
                found.append(f"(+{count_of(len(news) - _EDITS_MAX, 'more change')})")
        return found

    def skip_to(self, world: World) -> None:
        """Ignore the changes up to `world`, so that the next row does not seem to make them."""
        for name in self._names:
            self._edits(world, name)

    def _edits(self, world: World, name: str) -> list[Edit]:
        state, known = local_of(world, name).name, self._known.get(name)
        data = None if known and known[0] == state else world[name].happysim_data()
        if data is None:
            return []
        self._known[name], old = (state, data), known[1] if known else {}
        found = []
        for key in {**old, **data}:
            path = clip(key, _NAME_MAX, self._signs[1])
            if key in old and key in data:
                found += edits(path, old[key], data[key])
            elif key in old:
                found.append(Edit(path, describe(old[key]), UNSET))
            elif data[key] not in ((dict,), (list,)):  # A table may be empty.
                found.append(Edit(path, UNSET, describe(data[key]), How.ASSIGNED))
        return found


def _is_implied(edit: Edit, command: str) -> bool:
    """Return whether `edit` stores what `command` spells out, as `SET a 1` and `HSET a b 1` do."""
    words, said = _WORD.findall(edit.after), _WORD.findall(command)
    if {"EVAL", "EVALSHA", "FCALL"} & {*said}:  # A script's arguments do not say what it stores.
        return False
    if edit.how in (How.ASSIGNED, How.ADDED) or edit.before == UNSET:
        # Binary data is escaped in another way there.
        return sum(each in said for each in words) >= len(words) * _SAID_MIN
    field = "".join(_WORD.findall(edit.path)[-1:])
    value = edit.after.strip("'")
    return bool(value) and f" {field} {value} " in command.replace(";", " ") + " "
