"""Matches the steps of a trace with the choices that the current code enables.

A step is identified by its kind, its processes and the class of its message or the name of its
timer or action. The event of a program is identified by its program and its position among the
pending events. The remaining text is compared only as a bag of tokens, to rank candidates: no
wording has a meaning here, so a renamed function or a reworded caption excludes no candidate.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from happysim.model.choice import OF_NETWORK, Choice, Kind
from happysim.model.message_class import message_class
from happysim.model.program_step import picks_of
from happysim.trace.divergence.legacy_programs import programs_of
from happysim.trace.divergence.stale_names import stale_name
from happysim.trace.file.format import Trace
from happysim.worlds.step_lookup import is_skipped
from happysim.worlds.world import World

# A distance is a sum of these costs. Only their ratios matter.
_OTHER_TEXT, _ALL_TOKENS_LOST, _OTHER_DRAWS, _OTHER_SENDER, _OTHER_POSITION = 1, 60, 10, 10, 4
_TOKEN = re.compile(r"\w+(?:\.\d+)?")


class Action(NamedTuple):
    """A choice, split into the parts that are compared with a saved step.

    `name` is that of its message class, timer or action, and `draws` the rest of its text, such as
    its handler's random choices. For the event of a program, `name` is empty and `position` is its
    index among the pending events.
    """

    kind: Kind
    node: str
    source: str
    name: str
    text: str
    draws: str
    is_fault: bool
    position: int = 0


class SavedStep(NamedTuple):
    """A step of a trace. `is_stale` says that it names something that no longer exists."""

    choice: Choice
    action: Action
    is_stale: bool


def action_of(choice: Choice, events: Sequence[str] | None) -> Action:
    """Split `choice` for comparison. For a step of a program, `events` are its pending events."""
    if events is None:
        what = choice.what.partition(" ")[2] if choice.kind is Kind.INVOKE else choice.what
        name = "" if choice.kind in OF_NETWORK else message_class(what)
        bare = Choice(choice.kind, choice.node, choice.source, choice.what)
        rest = str(replace(choice, reading="", drawing="")).removeprefix(str(bare))
        return Action(bare.kind, bare.node, bare.source, name, bare.what, rest, choice.is_fault)
    event, *draws = picks_of(choice, tuple(events)) or ("",)
    position = events.index(event) if event in events else 0
    return Action(choice.kind, choice.node, "", "", str(event), repr(draws), False, position)


def saved_steps(trace: Trace, world: World) -> Iterator[SavedStep]:
    """Yield the steps of `trace`, without the faults that exist only in virtual time.

    `world` is the current initial state.
    """
    programs = programs_of(world)
    pending: dict[str, tuple[str, ...]] = {name: tuple(world[name].options) for name in programs}
    for step in trace.steps:
        choice = Choice.parse(step.choice)
        if choice is not None and not is_skipped(choice, world):
            events = pending.get(choice.node) if choice.kind is Kind.FIRE else None
            try:
                action = action_of(choice, events)
            except (ValueError, SyntaxError):  # a hand-edited line: compare it as plain text
                action = action_of(choice, None)
            yield SavedStep(choice, action, bool(stale_name(step.choice, world)))
        for name in programs:
            if text := dict(step.changed).get(f"{name}.options"):
                pending[name] = ()
                with suppress(ValueError, SyntaxError, TypeError):
                    pending[name] = tuple(ast.literal_eval(text))


class Matcher:
    """Measures how far an enabled choice is from the saved `steps`.

    `processes` are the names that exist in the current scenario.
    """

    def __init__(self, steps: Sequence[SavedStep], processes: Collection[str]) -> None:
        self._steps, self._processes = steps, processes
        self._distinct = {(step.action, step.is_stale) for step in steps}
        self._nearest: dict[Action, int] = {}
        self._tokens: dict[str, frozenset[object]] = {}

    def distance(self, index: int, action: Action) -> int | None:
        """Return how much the enabled choice `action` differs from the saved step number `index`.

        That is 0 if they are the same, and None if they are not similar at all.
        """
        step = self._steps[index]
        found = self._distance(step.action, step.is_stale, action)
        if not found:
            return found
        return found + (_OTHER_POSITION if step.action.position != action.position else 0)

    def fits_another_better(self, index: int, action: Action) -> bool:
        """Return whether `action` is closer to some other saved step than to step `index`."""
        if action not in self._nearest:
            distances = (self._distance(*saved, action) for saved in self._distinct)
            self._nearest[action] = min((each for each in distances if each is not None), default=0)
        step = self._steps[index]
        return self._distance(step.action, step.is_stale, action) != self._nearest[action]

    def _distance(self, saved: Action, is_stale: bool, action: Action) -> int | None:
        if saved.kind is not action.kind or saved.is_fault != action.is_fault:
            return None
        if saved.node != action.node and saved.node in self._processes:
            return None
        if saved.name != action.name and not is_stale:
            return None
        found = _OTHER_DRAWS if saved.draws != action.draws else 0
        if saved.source != action.source and saved.source in self._processes:
            found += _OTHER_SENDER
        if saved.text != action.text:
            # Tokens that are new cost nothing, so a message that gained a field still matches.
            before = self._tokens_of(saved.text)
            lost = len(before - self._tokens_of(action.text))
            found += _OTHER_TEXT + _ALL_TOKENS_LOST * lost // max(len(before), 1)
        return found

    def _tokens_of(self, text: str) -> frozenset[object]:
        if text not in self._tokens:
            words = _TOKEN.findall(text)
            # Pairs tie a value to its field.
            self._tokens[text] = frozenset([*words, *pairwise(words)])
        return self._tokens[text]
