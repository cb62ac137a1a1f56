"""Finds the steps that change what the accessors of a suite read of its programs."""

from __future__ import annotations

from happysim.content.styled_text import clip
from happysim.content.value_diff import common_length
from happysim.search.schedule import Run
from happysim.spec.server_texts import server_texts
from happysim.spec.suite import SERVER_VALUES
from happysim.trace.render.program_steps import programs_in

# A first value like these says nothing.
_BLANK = ("0", "False", "None", "[]", "()", "{}")
# A longer text of a collection leaves out the items with which it began before, too.
_WHOLE_MAX = 48
_TEXT_MAX = 160


def accessor_changes(run: Run) -> dict[int, list[tuple[str, str, str]]] | None:
    """Return the changes by step: a program, an accessor and its value. None without a suite."""
    read = None if run.judged is None else SERVER_VALUES.of(run.judged.scenario.function)
    if read is None:
        return None
    known: dict[str, dict[str, str]] = {name: {} for name in programs_in(run.worlds[0])}
    changes: dict[int, list[tuple[str, str, str]]] = {}
    for number, world in enumerate(run.worlds[1:], 1):
        name = run.schedule[number - 1].node
        if name not in known:
            continue
        for role, text in server_texts(read, world, name).items():
            old = known[name].get(role, "")
            if text != old and (old or text not in _BLANK):
                changes.setdefault(number, []).append((name, role, _new_part(old, text)))
            known[name][role] = text
    return changes


def _new_part(old: str, new: str) -> str:
    """Return the text `new`, but if it is long, without the first items that `old` has too."""
    start = 0
    if len(new) > _WHOLE_MAX and new[0] in "[({":
        depth = 0
        for at, character in enumerate(old[: common_length(old, new)]):
            depth += (character in "[({") - (character in "])}")
            if character == "," and depth == 1:
                start = at
    return clip(f"{new[0]}...{new[start:]}" if start else new, _TEXT_MAX, "...")
