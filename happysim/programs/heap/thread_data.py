"""Keeps the isolation of a program away from the data of threads that were running before it.

A run's changes are swapped for a whole module or object. Without this, a thread's own variables in
those would be reset with them, and would count as the state of the run.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection
from types import CellType, ModuleType
from typing import Any

from happysim.programs.heap.changes import differ
from happysim.programs.heap.places import Attributes, Entries, Held, OfClass, Place, Slots
from happysim.programs.heap.reachable import Reachable
from happysim.sandbox.footprint import Footprint
from happysim.sandbox.older_threads import (
    OlderThread,
    describe_sharing,
    footprint_of,
    older_threads,
    possible_sharing,
    sharing_text,
)
from happysim.sandbox.ownership import Ownership


class Remainder(Place):
    """The namespace `whole` without the names `hidden`, which are neither read nor written."""

    def __init__(self, whole: Place, hidden: Collection[str]) -> None:
        self.name, self.owner = whole.name, whole.owner
        self._whole, self._hidden, self.first = whole, set[str](), whole.first
        self.hide(hidden)

    def hide(self, names: Collection[str]) -> None:
        """Leave out `names` too."""
        self._hidden.update(names)
        self.first = self._visible(self.first)

    def _visible(self, held: Held) -> Held:
        space = {key: value for key, value in self.pairs(held) if key not in self._hidden}
        return (*space, *space.values())

    def container(self) -> Any:
        return self._whole.container()

    def read(self) -> Held:
        # A copy, because the thread may add a name between the keys and the values.
        space = self._space()
        return self._visible((*space, *space.values()))

    def _space(self) -> dict[str, Any]:
        if isinstance(self._whole, Slots):
            return dict(self.pairs(self._whole.read()))
        return dict(self.container())

    def write(self, held: Held) -> None:
        wanted, present = dict(self.pairs(held)), dict(self.pairs(self.read()))
        assign: Callable[[Any, str, Any], None]
        delete: Callable[[Any, str], None]
        if isinstance(self._whole, OfClass):
            target, assign, delete = self.owner, type.__setattr__, type.__delattr__
        elif isinstance(self._whole, Slots):
            target, assign, delete = self.owner, object.__setattr__, object.__delattr__
        else:
            target, assign, delete = self.container(), dict.__setitem__, dict.__delitem__
        for key in present.keys() - wanted.keys():
            delete(target, key)
        for key, value in wanted.items():
            if key not in present or present[key] is not value:
                assign(target, key, value)


def rewind_named(place: Place, held: Held, words: Collection[str]) -> tuple[Place, Held]:
    """Reset `place`, which holds `held`, to its initial content. Return a write that undoes this.

    Of a module's globals only `words` are reset, and the others become part of the initial content.
    A thread that has started since the place was found may be using them.
    """
    if not (isinstance(place, Entries) and place.is_namespace and threading.active_count() > 1):
        place.write(place.first)
        return place, held
    names = {name for content in (held, place.first) for name, _ in place.pairs(content)}
    named = Remainder(place, names.difference(words))
    before = named.read()
    named.write(named.first)
    place.first = place.read()
    return named, before


class ThreadData:
    """The older threads, and their data among the objects `found` from a program's `roots`.

    Takes the threads' own data out of `found`. `sharing` describes data that the user's code
    shares with a thread, or is "". What a library shares shows only once a run uses it.
    """

    def __init__(self, found: Reachable, roots: dict[str, Any], ownership: Ownership) -> None:
        self.sharing = ""
        self.possible_sharing = ""
        # The name of a thread that holds it, for each object by `id`, and for each location.
        self.holders: dict[int, str] = {}
        self._held: list[dict[int, Any]] = []
        self._places: dict[Place, str] = {}
        threads = older_threads(ownership) if found.places else []
        if not threads:
            return
        # The program may have looked these up by a string.
        modules = [(value.__name__, value) for value in found.objects if type(value) is ModuleType]
        program = footprint_of([*roots.items(), *modules], ownership)
        self.sharing = describe_sharing(program, threads)
        self.possible_sharing = possible_sharing(program, threads)
        for thread in threads:
            _leave_out(found, thread.footprint, program)
        for thread in threads:
            if not thread.is_pooled:  # A run has its own workers, and its own queue of jobs.
                self._watch(found, thread)

    def _watch(self, found: Reachable, thread: OlderThread) -> None:
        held, analyzed = thread.footprint.held, thread.footprint.namespaces
        reached = held.keys() & found.names.keys()
        # This keeps their ids from being reused.
        self._held.append(held)
        self.holders |= dict.fromkeys(reached | thread.footprint.direct, thread.name)
        if thread.is_listener:
            return
        for place in found.places:
            address = id(place.owner)
            is_code = callable(place.owner) or type(place.owner) is CellType
            if address in held and address not in analyzed and not is_code:
                self._places[place] = thread.name

    def note_changes(self) -> None:
        """Set `sharing` if the running step has changed a location that a thread holds."""
        for place, thread in self._places.items():
            if differ(place.read(), place.first):
                self.sharing = self.sharing or sharing_text(place.name.rstrip("'"), thread)


def _leave_out(found: Reachable, thread: Footprint, program: Footprint) -> None:
    """Remove from `found` the objects and the variables that only `thread` uses."""
    own = thread.direct - program.held.keys() - thread.namespaces.keys()
    hidden: dict[int, set[str]] = {}
    for variable in thread.variables.keys() - program.variables.keys():
        if thread.may_assign(variable):
            hidden.setdefault(variable[0], set()).add(variable[1])
    places = []
    for place in found.places:
        address = id(place.owner)
        if address in own or (address in hidden and type(place.owner) is CellType):
            continue
        is_namespace = isinstance(place, Attributes | Slots) or (
            isinstance(place, Entries) and place.is_namespace
        )
        if isinstance(place, Remainder):
            place.hide(hidden.get(address, ()))
        is_split = is_namespace and address in hidden
        places.append(Remainder(place, hidden[address]) if is_split else place)
    found.places[:] = places
    found.hiding[:] = [value for value in found.hiding if id(value) not in own]
