"""Strict replay of routes: a message waits until the schedule delivers it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any

from happysim.content.freeze import freeze
from happysim.model.script import Operation, Response
from happysim.sim.runtime.route import Route
from happysim.worlds.texts import message_text


@dataclass(slots=True)
class Letter:
    """A message on its way. `held` is one that a clog holds back, `lost` one that never arrives."""

    message: Any
    operation: Operation | None
    text: str
    ticket: int
    held: bool = False
    lost: bool = False


class ScriptedRoute(Route):
    """What one process has sent another, in order of sending.

    A lost message stays until the schedule drops it. Where links keep their order, those behind
    it must get past it.
    """

    __slots__ = ("arrived", "copies", "letters")

    def __init__(self, *surroundings: Any, **kind: Any) -> None:
        self.letters: list[Letter] = []
        # The last message of each text that has arrived.
        self.arrived: dict[str, Letter] = {}
        # Whether the network copies by itself, so that what was sent once may always come again.
        self.copies = False
        super().__init__(*surroundings, **kind)

    def _choose_path(self) -> None:
        super()._choose_path()
        # Every message waits here.
        self.fast_path = None

    def send(self, message: Any, operation: Operation | None, now: int) -> None:
        """Put a message on its way."""
        self.sent += 1
        if self.cuts:
            self.traffic.severed += 1
        shown = None if isinstance(message, Response) else operation
        text = message_text(freeze(message), shown)
        known = self.find(text) if self.copies else None
        if known is None or known.lost:
            number, held, lost = self._ticket(), self.clogs > 0, self.cuts > 0
            self.letters.append(Letter(message, operation, text, number, held, lost))

    def coming(self, held_up: bool = False) -> Iterator[Letter]:
        """Each message that may arrive next: the first one, where links keep their order.

        Also what a clog holds back, where wanted.
        """
        for letter in self.letters[:1] if self.ordered else self.letters:
            if not letter.lost and (held_up or not letter.held):
                yield letter

    def find(self, text: str) -> Letter | None:
        """The oldest message of that text on its way, whether it can arrive now or not.

        One that is lost, where there is no other; or where it is in the way of the others.
        """
        found = [each for each in self.letters if each.text == text]
        if not self.ordered:
            found.sort(key=attrgetter("lost"))
        return found[0] if found else None

    def hand_over(self, letter: Letter) -> None:
        """A message arrives."""
        if not self.copies:
            self.drop(letter)
            self.arrived[letter.text] = letter
        self.arrive(letter.message, letter.operation, self.epoch)

    def drop(self, letter: Letter) -> None:
        """A message is lost, or has arrived: it is on its way no more."""
        self.letters = [each for each in self.letters if each is not letter]

    def copy(self, letter: Letter) -> None:
        """One more copy of a message may arrive next."""
        self.traffic.duplicated += 1
        twin = replace(letter, ticket=self._ticket())
        self.letters.insert(0 if self.ordered else len(self.letters), twin)

    def sever(self) -> None:
        """Lose what is on its way."""
        for letter in self.letters:
            self.traffic.severed += not letter.lost
            letter.lost = True

    def reset(self) -> None:
        """Lose what is on its way because one end has crashed."""
        self.traffic.severed += len(self.letters)
        self.letters = []

    def release(self) -> None:
        """One reason to hold back is gone; with the last, what was held may arrive."""
        super().release()
        for letter in self.letters:
            letter.held = self.clogs > 0 and letter.held
