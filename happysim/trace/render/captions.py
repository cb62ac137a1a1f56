"""The caption of each step in a diagram: the choice, the changed fields and the nodes' status."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass

from happysim.content.painted_text import Span, cells
from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.runtime.event_queue import NS
from happysim.trace.changes import sent_at, set_anew
from happysim.trace.render.field_edits import field_edits, timers_of
from happysim.trace.render.program_captions import down_programs, program_step
from happysim.trace.render.values_read import changes_read
from happysim.worlds.world import World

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
    before: tuple[int, ...]  # the state of each column
    states: tuple[int, ...]  # and after the step
    late: bool
    details: tuple[Span, ...] = ()  # lines below it, each with its style
    is_whole: bool = False  # whether its event must not be cut off, however long it is
    folded: int = 0  # how many steps before `number` it also stands for

    @property
    def label(self) -> str:
        """Its number, or the range of numbers that it stands for."""
        return f"{self.number - self.folded}-{self.number}" if self.folded else str(self.number)

    @property
    def lengths(self) -> tuple[int, int]:
        """The widths of the event and of the notes."""
        return cells(self.event + self.suffix), cells(", ".join(self.notes))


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
            texts = time + whose + step.event, "", tuple(notes)
            shown_as = step.drawn if is_apart else choice
            yield Caption(number, shown_as, *texts, *states, False, is_whole=True)
            continue
        drawn = f", choosing {choice.choosing}" if choice.choosing else ""
        drawn += f", reading {choice.reading}" if choice.reading else ""
        drawn += f", crashing {choice.crashing}" if choice.crashing else ""
        yield Caption(
            number,
            choice,
            _event(choice),
            f"{drawn}, sent at {sent}" if late else drawn,
            () if after is None else (*_notes(choice, before, after, becomes, dots),),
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


def _notes(choice: Choice, before: World, after: World, becomes: str, dots: str) -> Iterator[str]:
    """Yield the changes of a step, without those that its mark and its event imply."""
    found = [*field_edits(before, after)]
    for slot, name in enumerate(before.tables.names):
        prefix = "" if name == choice.node else f"{name}."
        yield from (prefix + edit.text(becomes, dots) for node, _, edit in found if node == name)
        if before.tables is not after.tables or before.cells[slot] != after.cells[slot]:
            yield from _timer_notes(choice, timers_of(before, name), timers_of(after, name))
    # Without time it does not matter when a timer was set.
    if choice.at is not None and not choice.crashing:
        yield from (f"{timer} reset" for timer in set_anew(before, choice))


def _timer_notes(choice: Choice, before: list[str], after: list[str]) -> Iterator[str]:
    yield from (f"{timer} set" for timer in after if timer not in before)
    if not choice.is_crash:
        fired = choice.what if choice.kind is Kind.FIRE else None
        gone = [timer for timer in before if timer not in after and timer != fired]
        yield from (f"{timer} cancelled" for timer in gone)
