"""The unchecked assumptions that a verdict makes about its scenario."""

from __future__ import annotations

from collections.abc import Collection
from itertools import permutations

from happysim.model.adoption.adopted_outside import CONNECTED_CLOCK_ASSUMED, STOPPED_CONNECTED_CLOCK
from happysim.model.adoption.connected_times import UNTRIED_TIMES
from happysim.model.note import Note, NoteKind, as_notes
from happysim.model.waivers import WAIVERS, accepts_a_doubt
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind
from happysim.worlds.tables.tables import Tables


def assumption(
    allows: Collection[str], links: Collection[str] = (), *, is_drawn: bool = False
) -> str:
    """Return a note on a verdict's unchecked assumptions, or "" if there are none.

    `allows` are the side effects that handlers may use and the waived witnesses, and `links` the
    link behaviours that the search ignored. `is_drawn` is true if the scenario function used
    randomness.
    """
    effects = [word for word in allows if word not in WAIVERS and not accepts_a_doubt(word)]
    assumed = [f"no handler depends on {' or '.join(effects)}"] if effects else []
    assumed += [f"{WAIVERS[word]} ({word})" for word in allows if word in WAIVERS]
    assumed += [f"no link {does} a message" for does in links]
    if is_drawn:
        assumed.append("the scenario's random draws are representative")
    text = " and ".join(assumed)
    return Note(NoteKind.ASSUMPTION, f"assuming that {text}", text) if assumed else ""


def assumed_in(tables: Tables, kind: RunKind) -> list[Note]:
    """Return the assumptions and approximations of the steps in `tables`, for a `kind` of run."""
    notes = [*as_notes(tables.assumptions, NoteKind.ASSUMPTION)]
    if kind.has_times:  # These have only come from the untimed initial state.
        untimed = CONNECTED_CLOCK_ASSUMED, STOPPED_CONNECTED_CLOCK, UNTRIED_TIMES
        notes = [note for note in notes if note not in untimed]
    return notes + ([] if tables.programs is None else tables.programs.approximations())


def ignored_of_links(tables: Tables, properties: Collection[Property]) -> tuple[str, ...]:
    """Return the link behaviours that a search ignores but that could affect `properties`.

    Loss and duplication rates apply only in a simulation. A search uses the budgets of `Faults`. A
    lost message is equivalent to one that is delayed forever, except on an ordered network, or if a
    property is about quiescence or liveness.
    """
    sorts = {prop.sort for prop in properties} - {Sort.NO_RAISE}
    if not sorts or tables.network.has_connections:  # TCP resends, and discards copies.
        return ()
    kind, faults = tables.network.kind, tables.faults
    links = {ends: tables.topology.link(*ends) for ends in permutations(tables.names, 2)}
    found = []
    sees_ends = Sort.QUIESCENT in sorts or any(prop.is_of_liveness for prop in properties)
    if kind == "ordered" or sees_ends:
        spared = (links[ends] for ends in links if not (faults.drops and faults.may_drop(*ends)))
        if any(link and (link.loss or link.corrupt) for link in spared):
            found.append("loses")
    may_duplicate = faults.duplicates or kind == "duplicating"
    if not may_duplicate and any(link and link.duplicate for link in links.values()):
        found.append("duplicates")
    return tuple(found)
