"""The fault events of a recorded schedule: which are active, and which choice ends each."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from happysim.model.choice import Choice, Kind

# Maps the kind that starts a fault to the kind that ends it. Those in `_BY_TEXT` are matched by
# their text, and the others by their node.
ENDS = {
    Kind.PAUSE: Kind.RESUME,
    Kind.CRASH: Kind.RESTART,
    Kind.FILL: Kind.FREE,
    Kind.CUT: Kind.MEND,
    Kind.CLOG: Kind.RELEASE,
    Kind.PARTITION: Kind.HEAL,
}
# Kinds that set the state of a node or link, each replacing the previous value.
STATES = frozenset({Kind.CLOCK, Kind.SLOW, Kind.DISK, Kind.LINK})
FAULT_KINDS = frozenset({*ENDS, *ENDS.values(), *STATES})
_BY_TEXT = frozenset({Kind.CUT, Kind.CLOG})


def crashes_apart(choices: Iterable[Choice]) -> tuple[Choice, ...]:
    """Split each step in which a node crashes mid-handler into that step and a separate crash.

    The crash is then a fault like any other, which a restart ends and shrinking can remove. It
    keeps its point in the handler in `Choice.crashing`.
    """
    found: list[Choice] = []
    for choice in choices:
        if choice.crashing and choice.kind is not Kind.CRASH:
            crash = Choice(Kind.CRASH, choice.node, at=choice.at, crashing=choice.crashing)
            found += [replace(choice, crashing=""), crash]
        else:
            found.append(choice)
    return tuple(found)


def in_force(choices: Iterable[Choice]) -> list[Choice]:
    """Return the faults in `choices` that have not ended, in order."""
    found: list[Choice] = []
    for choice in crashes_apart(choices):
        if choice.kind in STATES:
            found = [each for each in found if not _is_same_state(each, choice)]
            found.append(choice)
        elif choice.kind in ENDS:
            found.append(choice)
        elif choice.kind in ENDS.values():
            begun = next((each for each in found if is_end(each, choice)), None)
            found = [each for each in found if each is not begun]
    return found


def is_end(begun: Choice, choice: Choice) -> bool:
    """Return whether `choice` ends or replaces the fault `begun`."""
    if begun.kind in STATES:
        return _is_same_state(begun, choice)
    if ENDS.get(begun.kind) is not choice.kind or begun.node != choice.node:
        return False
    return begun.kind not in _BY_TEXT or begun.what == choice.what


def _is_same_state(one: Choice, other: Choice) -> bool:
    if one.kind is not other.kind or one.node != other.node:
        return False
    if one.kind is Kind.LINK:
        return one.what.split(" ")[:3] == other.what.split(" ")[:3]
    return one.kind is not Kind.CLOCK or one.what.startswith("wall") == other.what.startswith(
        "wall"
    )


def ends_of(begun: Iterable[Choice], later: Sequence[Choice]) -> tuple[Choice, ...]:
    """Return the choices in `later` that end the faults in `begun`, in order."""
    ends = set()
    for each in begun:
        ends.add(next((at for at, choice in enumerate(later) if is_end(each, choice)), -1))
    return tuple(later[at] for at in sorted(ends - {-1}))
