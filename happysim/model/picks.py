"""The options of `host.choose`: their order, and the text of those that a step has picked."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from operator import getitem
from typing import TypeVar

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze
from happysim.content.stable_set import listed_in_order
from happysim.errors import NothingToChoose
from happysim.model.counters.forks import reject
from happysim.model.counters.frozen import is_blurred

_T = TypeVar("_T")
# An option that is omitted from the text of a choice. If a step gains new outcomes, its original
# outcome uses this option, and so keeps the text that saved traces have.
UNNAMED = "\0unnamed"


def listed(options: Iterable[_T]) -> list[_T]:
    """Return `options` as a list. The elements of a set come in canonical order."""
    if isinstance(options, set | frozenset):
        return listed_in_order(options)
    return list(options)


def distinct_options(options: Iterable[_T], where: str) -> tuple[list[_T], list[Frozen]]:
    """Return the distinct `options` and their frozen forms, in order."""
    about = f"{where}: an option"
    distinct: dict[Frozen, _T] = {}
    for option in listed(options):
        frozen = freeze(option, about)
        if frozen not in distinct:
            distinct[frozen] = option
        elif is_blurred(frozen):  # In a proof for all values, the two may still differ.
            reject("chooses among counters or times")
    if not distinct:
        raise NothingToChoose(
            f"{where}: nothing to choose from; give at least one option, because only an "
            "@action can be disabled"
        )
    return list(distinct.values()), list(distinct)


def may_lead_to(choosing: str, options: Sequence[Sequence[Frozen]], picks: Sequence[int]) -> bool:
    """Return whether a handler whose first picks are `picks` may have the text `choosing`."""
    text = picks_text(options, picks)
    return text in ("", choosing) or choosing.startswith(f"{text}, ")


def picks_text(options: Sequence[Sequence[Frozen]], picks: Sequence[int]) -> str:
    """Format the results of a handler's `choose` calls. `picks` indexes each of `options`."""
    results = map(getitem, options, picks)
    return ", ".join([describe(result) for result in results if result != UNNAMED])
