"""The caption of each step in a diagram: the choice, the changed fields and the nodes' status."""

from __future__ import annotations

import ast
from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.runtime.event_queue import NS
from happysim.trace.changes import Change, changes, replaced, sent_at, set_anew
from happysim.trace.render.program_captions import down_programs, program_step
from happysim.trace.render.values_read import changes_read
from happysim.worlds.rows import DISK, STATUS, SYNCED
from happysim.worlds.world import World

# A change longer than this is shown by what was added, taken out or replaced.
_NOTE_MAX = 40
# These happen to a message and not to its receiver.
STRAY = (Kind.DROP, Kind.DUPLICATE)
# How a node is: up, on the smaller side of a partition, or down.
UP, CUT, DOWN = range(3)


@dataclass(frozen=True)
class Caption:
    """What a picture says of one choice of a run."""

    number: int
    choice: Choice
    event: str  # what happened, without the processes that the arrow connects
    suffix: str  # what follows it and must not be cut off
    notes: tuple[str, ...]  # what changed
    brief: tuple[str, ...]  # the same without the values before
    before: tuple[int, ...]  # the state of each column
    states: tuple[int, ...]  # and after the step
    late: bool
    wraps: bool = False  # whether a long event goes on in further rows

    @property
    def lengths(self) -> tuple[int, int, int]:
        """Of the event, and of the notes, whole and brief (0: there are none)."""
        notes, brief = ", ".join(self.notes), ", ".join(self.brief)
        return len(self.event) + len(self.suffix), len(notes), len(brief)


def captions(
    run: Run, columns: Sequence[str], becomes: str, dots: str, shown: Container[int] | None = None
) -> Iterator[Caption]:
    """The caption of each choice of a run; `becomes` and `dots` are the picture's signs.

    `shown` are the numbers of those that are wanted: by default all.
    """
    read = changes_read(run, shown)
    moved: dict[str, int] = {}  # the last step of each process
    for number, (choice, sent) in enumerate(zip(run.schedule, sent_at(run), strict=True), 1):
        before = run.worlds[number - 1]
        after = run.worlds[number] if number < len(run.worlds) else None
        # Had neither end moved in between, the message could as well have arrived at once.
        late = sent is not None and sent < max(
            moved.get(choice.source, 0), moved.get(choice.node, 0)
        )
        if choice.kind not in STRAY:
            moved[choice.node] = number
        if shown is not None and number not in shown:
            continue
        if step := program_step(choice, before, after):
            is_apart = step.drawn.node in columns or choice.node not in columns
            time = "" if choice.at is None else f"{choice.at / NS:.6f} "
            whose = (
                "" if is_apart or step.drawn.node in (choice.node, "") else f"{step.drawn.node}: "
            )
            states = states_of(before, columns), states_of(after or before, columns)
            values = read.get(number, ())
            notes = [e if name == step.drawn.node else f"{name}: {e}" for name, e in values]
            notes += step.notes
            texts = time + whose + step.event, "", tuple(notes), tuple(notes)
            shown_as = step.drawn if is_apart else choice
            yield Caption(number, shown_as, *texts, *states, False, step.is_request)
            continue
        drawn = f", choosing {choice.choosing}" if choice.choosing else ""
        drawn += f", reading {choice.reading}" if choice.reading else ""
        drawn += f", crashing {choice.crashing}" if choice.crashing else ""
        found = changes(before, after) if after is not None else ()
        sets_timers = choice.at is not None and after is not None and not choice.crashing
        # Without time it does not matter when a timer was set.
        timers = set_anew(before, choice) if sets_timers else ()
        anew = [f"{timer} reset" for timer in timers]
        yield Caption(
            number,
            choice,
            _event(choice),
            f"{drawn}, sent at {sent}" if late else drawn,
            (*_notes(choice, found, becomes, dots), *anew),
            (*_notes(choice, found, becomes, dots, brief=True), *anew),
            states_of(before, columns),
            states_of(after or before, columns),
            late,
        )


def _event(choice: Choice) -> str:
    time = "" if choice.at is None else f"{choice.at / NS:.6f} "
    if choice.kind is Kind.DELIVER:
        return time + choice.what + (" to itself" if choice.source == choice.node else "")
    return f"{time}{choice.kind.value} {choice.what}".rstrip()


def states_of(world: World, columns: Sequence[str]) -> tuple[int, ...]:
    """How the node of each column is."""
    sides = [side.split() for side in (world.partition or "").split(" | ")]
    cut = min(sides, key=len)
    down = {node.name for node in world.own_nodes() if not node.is_up} | down_programs(world)
    return tuple(DOWN if each in down else CUT if each in cut else UP for each in columns)


def _notes(
    choice: Choice, found: Iterable[Change], becomes: str, dots: str, *, brief: bool = False
) -> Iterator[str]:
    """The changes in short, without what the row's mark and event say already."""
    for node, field, before, after in found:
        if field == "timers":
            yield from _timer_notes(choice, _listed(before), _listed(after))
        elif field not in (STATUS, SYNCED, DISK, "answers", "unsynced"):
            name = field if node == choice.node else f"{node}.{field}"
            whole = f"{name}: {before} {becomes} {after}"
            if len(whole) > _NOTE_MAX:
                yield f"{name}: {replaced(before, after, becomes, dots)}"
            else:
                yield f"{name} {becomes} {after}" if brief else whole


def _timer_notes(choice: Choice, before: list[str], after: list[str]) -> Iterator[str]:
    yield from (f"{timer} set" for timer in after if timer not in before)
    if not choice.is_crash:
        fired = choice.what if choice.kind is Kind.FIRE else None
        gone = [timer for timer in before if timer not in after and timer != fired]
        yield from (f"{timer} cancelled" for timer in gone)


def _listed(text: str) -> list[str]:
    """The timers of a node, from their text."""
    timers: list[str] = ast.literal_eval(text)
    return timers
