"""Describes the random draws of a step: the values that the code got, and the lines that drew."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter

from happysim.content.plain_text import unescaped
from happysim.content.styled_text import clip
from happysim.model.choice import OF_HANDLERS, QUOTED, Choice
from happysim.model.drawn import Drawn
from happysim.model.program_node import is_program
from happysim.model.raised import Line
from happysim.search.schedule import Run
from happysim.step.handler_draws import handler_draws
from happysim.step.local_step import NodeState
from happysim.step.process import NodeProcess
from happysim.trace.changes import event_in
from happysim.trace.render.actor_names import function_of, source_of

# The most lines that a step names, the most characters of a line's values, and those of its source.
_LINES_MAX, _VALUES_MAX, _SOURCE_MAX = 4, 60, 70


def draws_of(run: Run, number: int) -> Sequence[Drawn]:
    """Return the draws of step `number` of `run`, if a handler of a node has made them."""
    known: dict[int, Sequence[Drawn]] = vars(run).setdefault("draws", {})  # It is drawn many times.
    if number not in known:
        known[number] = _repeated(run, number)
    return known[number]


def _repeated(run: Run, number: int) -> Sequence[Drawn]:
    choice, world = run.schedule[number - 1], run.worlds[number - 1]
    if not choice.choosing or choice.kind not in OF_HANDLERS:
        return ()
    slot = world.tables.slot_of[choice.node]
    process = world.tables.processes[slot]
    state = world.tables.states[slot].values[world.state_number(slot)]
    if not isinstance(process, NodeProcess) or not isinstance(state, NodeState):
        return ()
    if process.kind.happysim_external or is_program(process.kind):
        return ()
    return handler_draws(process, state, event_in(world, choice), choice.choosing)


def without_honest_picks(
    run: Run, choice: Choice, draws: Sequence[Drawn]
) -> tuple[Sequence[Drawn], str]:
    """Return `draws` and `choice.choosing` without a Byzantine node's choices not to deviate."""
    honest = _honest_picks(run, choice)
    if not honest:
        return draws, choice.choosing
    picks = re.findall(rf"((?:{QUOTED}|.)+?)(?:, |$)", choice.choosing)
    shown = [drawn for drawn in draws if drawn.line or drawn.value not in honest]
    return shown, ", ".join(pick for pick in picks if pick not in honest)


def deviates(run: Run, number: int) -> bool:
    """Return whether a Byzantine node deviates from its protocol in step `number` of `run`."""
    honest = _honest_picks(run, run.schedule[number - 1])
    if not honest:
        return False
    return any(not drawn.line and drawn.value not in honest for drawn in draws_of(run, number))


def _honest_picks(run: Run, choice: Choice) -> set[str]:
    kinds = (node.kind for node in run.worlds[0].tables.nodes if node.name == choice.node)
    return {text for kind in kinds for text in kind.happysim_honest_picks}


class DrawTexts:
    """Describes the draws in the rows of one diagram. If it `is_brief`, a line is quoted once."""

    def __init__(self, dots: str, is_brief: bool) -> None:
        self._dots, self._is_brief = dots, is_brief
        self._quoted: set[Line] = set()

    def text(self, draws: Sequence[Drawn]) -> str:
        """Return `draws` as in "153 at `delay = randint(150, 160)`", or "" if none has a line."""
        if not any(drawn.line for drawn in draws):
            return ""
        texts: list[str] = []
        for line, of_line in groupby(draws, attrgetter("line")):
            if len(texts) == _LINES_MAX:
                texts.append(self._dots)
                break
            values = ", ".join(drawn.value for drawn in of_line)
            if line is not None:  # Otherwise happysim has chosen them, as it does a node's lies.
                values = clip(unescaped(values), _VALUES_MAX, self._dots)
            texts.append(values + self._place(line))
        return ", ".join(texts)

    def _place(self, line: Line | None) -> str:
        if line is None or (self._is_brief and line in self._quoted):
            return ""
        self._quoted.add(line)
        source = clip(source_of(line), _SOURCE_MAX, self._dots)
        function = "" if line.is_own and source else f" in {function_of(line)}"
        return f"{function} at `{source}`" if source else function
