"""Hands the random draws of a recorded run to the programs of a guided replay, by their sites."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import product

from happysim.model.choice import Choice
from happysim.model.draws import Draw, draws_in

# A program, and a site in it.
Site = tuple[str, str]


class RecordedDraws:
    """The draws of the `steps` of a run, each of which comes with its time or its index.

    `renamed` maps a site of the current code to the one under which it was recorded.
    """

    def __init__(
        self, steps: Iterable[tuple[int, Choice]], renamed: Mapping[Site, Site] | None = None
    ) -> None:
        self._renamed = renamed or {}
        self._left: dict[Site, deque[tuple[int, Draw]]] = {}
        # By program and position: the recorded draws, and those that were wanted at unknown sites.
        self._recorded: dict[tuple[str, int], list[Draw]] = {}
        self._unknown: dict[tuple[str, int], list[Draw]] = {}
        self._used: set[Site] = set()
        self.values: set[int] = set()
        for position, choice in steps:
            for draw in draws_in(choice.drawing):
                self._left.setdefault((choice.node, draw.site), deque()).append((position, draw))
                self._recorded.setdefault((choice.node, position), []).append(draw)
                self.values.add(draw.value)

    def take(self, program: str, wanted: Draw, position: int) -> int | None:
        """Use up a recorded value for the draw `wanted` of `program`, or return None.

        It is the next value of that site, unless the site has a later one at this very `position`.
        """
        site = self._renamed.get((program, wanted.site), (program, wanted.site))
        left = self._left.get(site)
        if left is None:
            if (program, position) in self._recorded and not wanted.is_of_scheduler:
                self._unknown.setdefault((program, position), []).append(wanted)
            return None
        self._used.add(site)
        skipped = next((index for index, entry in enumerate(left) if entry[0] >= position), 0)
        if skipped and left[skipped][0] == position:
            for _ in range(skipped):
                left.popleft()
        if not left:
            return None
        draw = left.popleft()[1]
        return draw.value if draw.answers(wanted) else None

    def edited_sites(self, prefers_last: bool) -> dict[Site, Site]:
        """Return the sites whose lines seem to have been edited, each with its recorded name.

        After an edit, a step draws at an unknown site, and not at a recorded one. Of equally
        similar unknown sites the first is taken, unless the caller `prefers_last`.
        """
        found: dict[Site, Site] = {}
        for (program, position), unknown in self._unknown.items():
            recorded = self._recorded[program, position]
            pairs = product(unknown[::-1] if prefers_last else unknown, recorded)
            for new, old in sorted(pairs, key=lambda pair: _difference(*pair)):
                new_site, old_site = (program, new.site), (program, old.site)
                is_taken = old_site in self._used or old_site in found.values()
                if old.answers(new) and not is_taken:
                    found.setdefault(new_site, old_site)
        return found


def _difference(new: Draw, old: Draw) -> tuple[bool, ...]:
    return new.function != old.function, new.outcomes != old.outcomes, new.caller != old.caller
