"""Builds a short caption for a step of a program from the states around it, without running code.

Graphs, JSON and the explorer's list of enabled steps use it. Diagrams say more; see `narrator.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator
from pathlib import PurePath
from typing import Any, NamedTuple

from happysim.content.styled_text import clip
from happysim.model.choice import Choice, Kind
from happysim.model.program_step import ProgramStep, StepKind
from happysim.model.raised import Details
from happysim.trace.render.program_steps import details_of, local_of, programs_in, step_of
from happysim.worlds.world import World

# The most characters of a file's new text.
_FILE_MAX = 70
# The kinds of steps that a diagram does not draw as a timer or as a message.
_DRAWN_AS = {
    StepKind.DROP: Kind.DROP,
    StepKind.DUPLICATE: Kind.DUPLICATE,
    StepKind.CRASH: Kind.CRASH,
    StepKind.RESTART: Kind.RESTART,
    StepKind.PARTITION: Kind.PARTITION,
    StepKind.HEAL: Kind.HEAL,
}


class ProgramCaption(NamedTuple):
    """The short caption of a program's `step`: its `event`, and `notes` on what it changed.

    `drawn` is a choice whose kind and nodes decide the arrow or mark in a diagram.
    """

    step: ProgramStep
    drawn: Choice
    event: str
    notes: tuple[str, ...]


def program_caption(choice: Choice, before: World, after: World | None) -> ProgramCaption | None:
    """Return the caption of `choice`, or None if it is not a step of programs."""
    step = step_of(choice, before, after)
    if step is None:
        return None
    event = step.detail + (step.reply and f" => {step.reply}") + (step.line and f" ({step.line})")
    if step.kind is StepKind.CONTINUE and (ready := details_of(before, step.program).ready):
        event += f" with {', '.join(ready)}"
    notes = () if after is None else (*state_notes(step, before, after),)
    return ProgramCaption(step, drawn_as(choice, step), event + picks_text(step), notes)


def drawn_as(choice: Choice, step: ProgramStep) -> Choice:
    """Return a choice that names the programs of `step`, so that a diagram can draw its arrow.

    Several programs may run in one node, and the real `choice` then names only that node.
    """
    if choice.kind is not Kind.FIRE or (step.program == choice.node and not step.peer):
        return choice
    kind = _DRAWN_AS.get(step.kind, Kind.DELIVER if step.peer else Kind.FIRE)
    return Choice(kind, step.program, step.peer)


def picks_text(step: ProgramStep) -> str:
    """Return the random choices of `step` as a suffix for its caption, such as ", choosing 1"."""
    return f", choosing {', '.join(map(str, step.picks))}" if step.picks else ""


def state_notes(
    step: ProgramStep, before: World, after: World, observed: Container[str] = ()
) -> Iterator[str]:
    """Yield a line for each task that `step` advanced, each error it logged and each changed file.

    The tasks of the programs in `observed` are left out, because they are described elsewhere.
    """
    for name in programs_in(before):
        was, now = details_of(before, name), details_of(after, name)
        new = Counter(after[name].tasks) - Counter(before[name].tasks)
        texts = [] if name in observed else [*_named(new.elements(), was, now)]
        texts += [f"logged {each.ending}" for each in now.logged if each not in was.logged]
        if step.kind is not StepKind.START:
            texts += _file_changes(*(local_of(each, name).disk for each in (before, after)))
        for text in dict.fromkeys(texts):
            yield ("" if name == step.program else f"{name}: ") + text.splitlines()[0]


def _file_changes(*disks: Iterable[Any]) -> Iterator[str]:
    """Describe the deleted files and the changed text files between two `disks`."""
    was, now = ({e.name: e.contents[-1] for e in disk if e.contents} for disk in disks)
    yield from (f"{PurePath(name).name} is deleted" for name in was if name not in now)
    for name, data in now.items():
        if data != (old := was.get(name)) and data.isascii() and b"\0" not in data:
            sign, new = ("+", data[len(old) :]) if old and data.startswith(old) else ("=", data)
            yield f"{PurePath(name).name} {sign} {clip(repr(new.decode()), _FILE_MAX, '...')}"


def _named(texts: Iterable[str], was: Details, now: Details) -> Iterator[str]:
    """Prefix each of `texts`, which describe tasks, with the name of its task if it has one.

    `was` and `now` hold the program's task names before and after the step.
    """
    moved = [each for each in now.names if each not in was.names]
    for text in texts:
        pair = next((each for each in moved if each[0] == text), None)
        if pair is not None:
            moved.remove(pair)
        yield f"task {pair[1]!r}: {text}" if pair else text
