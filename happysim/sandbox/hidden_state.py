"""Hidden state detection: finds globals, closures and class attributes that handlers change.

`HiddenState` records the value of each such variable, and compares it after each call. It watches
those that a node's class names from the start, and those of any other function from the moment at
which a handler is seen to call it.
"""

from __future__ import annotations

from builtins import id  # A check for determinism replaces the builtin.
from collections import deque
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Set
from functools import partial
from traceback import walk_stack
from types import CodeType, FrameType, FunctionType
from typing import Any, NamedTuple, TypeVar

from happysim.errors import DeterminismError
from happysim.sandbox.cached_results import MutatedResults
from happysim.sandbox.code_observer import CodeObserver
from happysim.sandbox.cpython import ATOMS, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.library_places import Cache, MemberNames, variables_of_library
from happysim.sandbox.named_places import (
    AttributeNames,
    Walk,
    variables_held_by,
    walk_of,
)
from happysim.sandbox.ownership import Owner, Ownership, package_of
from happysim.sandbox.place_names import ONE_PLACE, Place, is_named_by, shortest_name
from happysim.sandbox.recorders import is_ignored, is_outside_runs
from happysim.sandbox.saved_values import Attribute, Global, Undo, saved_contents
from happysim.sandbox.stacks import function_of
from happysim.sandbox.standard_settings import (
    LEVELS_OF_LOGGERS,
    LOG_LEVELS,
    settings_changed_by,
    unreadable_settings_changed_by,
)
from happysim.sandbox.suspect_state import SHIPPED, SuspectState
from happysim.sandbox.tripwire import Tripwire
from happysim.sandbox.value_summaries import (
    CODE,
    PARTS_MAX,
    UsersCode,
    is_large,
    objects_in,
    parts_of,
    state_reader_of,
    summary_of,
    users_code,
    whole_summary_of,
)

_T = TypeVar("_T")
# A version of the suspect state is recorded after some calls of handlers. Each interval is this
# part of the calls so far, which makes about 50 comparisons in a million.
_INTERVAL = 1 / 4
# The modules that call the user's code inside a handler, but for a purpose of their own.
_ASIDE = (
    "happysim.sandbox.watchdog",
    "happysim.sandbox.finalizers",
    "happysim.sim.runtime.route",
    "happysim.model.alterations",
)
# The module that calls an adopted object.
_ADOPTED = "happysim.model.adoption.adopted_state"


class UndoneChange(DeterminismError):
    """A step has changed hidden state. No replay raises this, so it cannot be a counterexample."""


class Change(NamedTuple):
    """A change to `place`, which the methods of the class `kind` reach. `name` is for `allows=`."""

    kind: type
    place: Place
    name: str


class _Watched(NamedTuple):
    """A variable that the handlers of `kind` reach, and the function that reads it."""

    kind: type
    place: Place
    look: Callable[[], Any]


class HiddenState:
    """A snapshot of the globals and other non-field state that the node classes `kinds` use.

    Only a change of the user's state is an error, as `ownership` defines it, because libraries keep
    caches of their own. Their state is among the `suspects`, as are functions and methods.
    The places that `allows` names may change. So may the objects whose addresses are `of_threads`,
    because a running thread holds them. If it `is_quick`, only the first part of a large value is
    ever compared, and nothing of a shipped protocol, because that takes longer than a short run.

    Attributes:
        guards_steps: Whether each new step is made by `guarded`, which is slow.
        unwatched: Names the state that handlers can reach but that is not compared, such as that
            of compiled code.
        library_places: The suspects that are variables of a library.
        gap: Why this state prevents a proof, or "".
        may_miss_calls: Whether handlers have a way to call functions that no code names, which
            only an observer sees.
    """

    def __init__(
        self,
        kinds: Collection[type],
        ownership: Ownership,
        allows: Collection[str],
        of_threads: Container[int] = (),
        *,
        is_quick: bool = False,
    ) -> None:
        self.kinds = tuple(kinds)
        self.guards_steps = False
        self.unwatched: set[str] = set()
        self.library_places: set[Place] = set()
        self.gap = ""
        self.suspects = SuspectState(ownership)
        self.ownership = ownership
        self._is_quick = is_quick
        self._allows_threads = "threads" in allows
        self._tripwire = Tripwire(ownership)
        # The variables that are not yet in `_tripwire`, because no handler has been observed.
        self._unarmed: list[_Watched] = []
        self._of_threads = of_threads
        self._allowed = [
            word.removeprefix(ONE_PLACE) for word in allows if word.startswith(ONE_PLACE)
        ]
        # By place and by the address of its holder, because two closures can have one name.
        self._watched: dict[tuple[Place, int], _Watched] = {}
        self._of_libraries: dict[tuple[str, int], Callable[[], Any]] = {}
        self._settings: set[Place] = set()
        self._places: set[Place] = set()
        self._of_properties: set[Place] = set()
        self._packages_of_properties: set[str] = set()
        # Each variable that must not change, with its first summary.
        self._before: list[tuple[_Watched, Any]] = []
        # Those that are too large for that summary, each with a whole one.
        self._large_before: list[tuple[_Watched, list[Any]]] = []
        # Likewise the caches, each with all of its mutated results.
        self._caches_before: list[tuple[_Watched, list[str]]] = []
        # The classes and functions whose places are among those.
        self._visited: set[Any] = set()
        # The functions that handlers have called, and the code that is nested in them, by address.
        self._called: set[FunctionType] = set()
        self._inner_code: dict[int, CodeType] = {}
        self._observers: dict[type, CodeObserver] = {}
        self._undo: list[Undo] | None = None
        self._calls = 0
        self._next_comparison = 1
        # A change that was seen between two calls of handlers.
        self._earlier_change: Change | None = None
        walks = {kind: walk_of(kind, ownership) for kind in kinds}
        self._add(walks)
        if not (is_quick or self._is_allowed(LOG_LEVELS)):  # Any code can get any logger by name.
            self.library_places.add(LOG_LEVELS)
            self.suspects.add(LOG_LEVELS, LEVELS_OF_LOGGERS)
        self.may_miss_calls = any(walk.has_lookups for walk in walks.values())

    def observer_of(self, kind: type) -> CodeObserver:
        """Return the observer under which the handlers of the node class `kind` must run."""
        if self._observers.get(kind) is None:
            report = partial(sandboxed, None, self._on_call, kind)
            self._observers[kind] = CodeObserver(report, self._count_call)
            self._observers[kind].is_needed_throughout = self.may_miss_calls
            self._arm()
        return self._observers[kind]

    def watch(self, kind: type, roots: Iterable[object]) -> None:
        """Also watch what `roots` reach, which the handlers of `kind` can use."""
        walk = Walk(self.ownership, self._visited)
        walk.follow(roots)
        self._add({kind: walk})
        self.may_miss_calls |= walk.has_lookups

    def watch_properties(self, functions: Iterable[object]) -> None:
        """Record which of the suspects the `functions` of properties may read."""
        walk = Walk(self.ownership)
        walk.follow(functions)
        self._of_properties.update(walk.places)
        self._packages_of_properties |= walk.libraries
        self.suspects.users_names |= walk.users_names

    def is_read_by_property(self, place: Place) -> bool:
        """Return whether a property names the suspect `place`, or the library that has it."""
        if place in self.library_places:
            return place.owner.partition(".")[0] in self._packages_of_properties
        return place in self._of_properties

    def _on_call(self, kind: type, frame: FrameType) -> bool:
        """Watch the variables of the function that begins in `frame`, in a handler of `kind`.

        Return False if another call of the same code may have other variables.
        """
        code = frame.f_code
        owner = self.ownership.of_frame(frame)
        if owner is Owner.LIBRARY:
            return self._on_library_call(frame)
        if owner is not Owner.USER:
            return True
        if id(code) in self._inner_code:  # Its globals are watched, and its cells end with a step.
            return True
        function = function_of(frame)
        if function not in self._called:
            if _is_aside(frame):
                return False
            if _may_be_temporary(frame):
                function = None
            self._watch_call(kind, frame, function)
        return function is None or set(code.co_freevars) <= {"__class__"}

    def _on_library_call(self, frame: FrameType) -> bool:
        """Like `_on_call`, for the function of a library."""
        code = frame.f_code
        function = function_of(frame)
        if function not in self._called:
            module = frame.f_globals.get("__name__")
            if _is_aside(frame):
                return is_outside_runs(module)
            self.unwatched.add(f"the package `{package_of(frame)}`")
            if not self._may_suspect(module):
                return True
            self._watch_library(variables_of_library(frame, self.ownership))
            if function is None or id(code) in self._inner_code:
                return True
            self._note_call(code, function)
            if _may_be_temporary(frame):
                return True
            self._watch_library(variables_held_by(function))
        return set(code.co_freevars) <= {"__class__"}

    def _count_call(self) -> None:
        """Look for a change after a call of a handler, because a later one may undo it."""
        if self._earlier_change is None and self._tripwire.is_tripped():
            self._earlier_change = sandboxed(None, self._change_of_values)
        self._calls += 1
        if self._is_quick:
            return
        if self.suspects.count_call():
            sandboxed(None, self.suspects.note_brief_change)
        if self._calls >= self._next_comparison:
            self._next_comparison = self._calls + 1 + int(self._calls * _INTERVAL)
            sandboxed(None, self.suspects.note_version)

    def _change_of_values(self) -> Change | None:
        """Like `changed`, but without the caches, because reading those calls the user's code."""
        plain = [pair for pair in self._before if not isinstance(pair[0].look, MutatedResults)]
        return self._change_among(plain) or self._large_change()

    def _may_suspect(self, module: object) -> bool:
        if self._is_quick:  # No call will be repeated.
            return False
        return not is_ignored(module, self.ownership)

    def _watch_library(self, variables: Mapping[Place, Callable[[], Any]]) -> None:
        """Add the `variables` of libraries to the suspects."""
        for place, look in variables.items():
            key = place.name, id(_holder_of(look))  # Two functions may share a cell.
            if key in self._of_libraries or not self._may_suspect(place.owner):
                continue
            self._of_libraries[key] = look
            self.library_places.add(place)
            if not self._is_allowed(place):
                self.suspects.add(place, look, is_of_library=True)

    def _arm(self) -> None:
        """Begin to compare the new variables after each call, and the opaque objects in them."""
        while self._unarmed:
            kind, place, look = self._unarmed.pop()
            if isinstance(look, MutatedResults) or place.owner.startswith(SHIPPED):
                continue
            if isinstance(look, AttributeNames) or type(look()) in CODE:
                self.suspects.add(place, look)
                continue
            if look() is None:  # It may get a function.
                self.suspects.add(place, look)
            self._tripwire.add(look)
            for value, parts in objects_in(look(), self.ownership):
                if parts is None or _is_container_with_attributes(value):
                    self._watch_opaque(kind, place, value)

    def _watch_opaque(self, kind: type, place: Place, value: object) -> None:
        """Watch the library's object `value`, which is in `place`."""
        read = state_reader_of(value)
        if id(value) in self._of_threads or (read and self._allows_threads):
            self.unwatched.add(place.text)
        elif read:
            self._before.append((_Watched(kind, place, read), self._summary_of(read)))
            self._tripwire.add(read)
        else:
            self.suspects.add(place, lambda: value, is_of_library=True)

    def _watch_call(self, kind: type, frame: FrameType, function: FunctionType | None) -> None:
        walk = Walk(self.ownership, self._visited)
        walk.follow_call(frame, function)
        self._add({kind: walk})
        self._note_call(frame.f_code, function)

    def _note_call(self, code: CodeType, function: FunctionType | None) -> None:
        _, *inner = nested_code(code)
        self._inner_code |= {id(nested): nested for nested in inner}
        if function is not None:
            self._called.add(function)

    def values(self) -> Iterator[tuple[str, Any]]:
        """Yield the description and the present value of each global or other place."""
        for _, place, look in self._watched.values():
            yield place.text, look()

    def _add(self, walks: dict[type, Walk]) -> None:
        """Record the new variables of `walks`, each of which is for the handlers of a class."""
        new: dict[tuple[Place, int], _Watched] = {}
        for kind, walk in walks.items():
            self._places.update(walk.places)
            for place, look in walk.places.items():
                if self._is_quick and place.owner.startswith(SHIPPED):
                    continue
                key = place, id(_holder_of(look))
                if key not in self._watched:
                    new.setdefault(key, _Watched(kind, place, look))
        for variable in new.values():
            if self._is_allowed(variable.place):
                continue
            if self._of_threads and id(variable.look()) in self._of_threads:
                self.unwatched.add(variable.place.text)
            else:
                self._record(variable)
        if self._undo is not None:
            self._undo += self._saved(new.values())
        self._watched |= new
        if self._observers:
            self._arm()
        for walk in walks.values():
            self._visited |= walk.visited
            self.unwatched |= walk.unwatched
            self._watch_library(walk.library_places)
            self._follow_settings(walk.users_names)
            self.suspects.users_names |= walk.users_names

    def _follow_settings(self, names: Set[str]) -> None:
        """Compare the settings that code with `names` may change after each call."""
        for place, look in settings_changed_by(names).items():
            if not (self._is_quick or place in self._settings or self._is_allowed(place)):
                self._settings.add(place)
                self.library_places.add(place)
                self.suspects.add(place, look, is_of_library=True)
        for place in unreadable_settings_changed_by(names):
            if not (self._is_quick or self._is_allowed(place)):
                self.library_places.add(place)
                self.suspects.unreadable.add(place)

    def _record(self, variable: _Watched) -> None:
        look = variable.look
        self._before.append((variable, self._summary_of(look)))
        if isinstance(look, MutatedResults):
            if not self._is_quick:
                self._caches_before.append((variable, look(None)))
        elif not isinstance(look, AttributeNames) and is_large(look(), self.ownership):
            if self._is_quick:
                return
            self._large_before.append((variable, whole_summary_of(look(), self.ownership)))
        self._unarmed.append(variable)

    def _summary_of(self, look: Callable[[], Any]) -> Any:
        if isinstance(look, AttributeNames):
            return {place for place in look() if not self._is_allowed(place)}
        value = look()
        # The code of others is ignored, because a module may be imported lazily.
        if type(value) in CODE:
            return users_code(value, self.ownership)
        return summary_of(value, self.ownership)

    def _is_allowed(self, place: Place) -> bool:
        return any(is_named_by(place, name, self._places) for name in self._allowed)

    def changed(self, *, is_quick: bool = False) -> Change | None:
        """Return the first change since the places were recorded, if there is one.

        If it `is_quick`, only the first part of a large value is compared.
        """
        change = self._change_among(self._before) or self._earlier_change
        if change or is_quick:
            return change
        for (kind, place, results), before in self._caches_before:
            if isinstance(results, MutatedResults) and results(None) != before:
                return Change(kind, place, self.name_of(place))
        return self._large_change()

    def _large_change(self) -> Change | None:
        for (kind, place, look), before in self._large_before:
            if whole_summary_of(look(), self.ownership) != before:
                return Change(kind, place, self.name_of(place))
        return None

    def name_of(self, place: Place) -> str:
        """Return the name by which `allows=` exempts `place`."""
        return shortest_name(place, self._places)

    def _change_among(self, variables: Iterable[tuple[_Watched, Any]]) -> Change | None:
        for (kind, place, look), before in variables:
            after = self._summary_of(look)
            is_lazy_import = before is None and isinstance(after, UsersCode)
            if after != before and not is_lazy_import:
                named = min(before ^ after) if isinstance(look, AttributeNames) else place
                return Change(kind, place, self.name_of(named))
        return None

    def save(self) -> None:
        """Prepare for `restore`, because handlers will run in states that may be unreachable."""
        if self._undo is None:
            self._undo = self._saved(self._watched.values())

    def _saved(self, variables: Iterable[_Watched]) -> list[Undo]:
        """Return functions that restore `variables`, and the contents of their values."""
        looks = [variable.look for variable in variables]
        undo = [look.saved() for look in looks if isinstance(look, Global | Attribute)]
        pending = deque(look() for look in looks if not isinstance(look, AttributeNames))
        seen: dict[int, Any] = {}
        while pending and len(seen) < PARTS_MAX:
            value = pending.popleft()
            if type(value) in ATOMS or type(value) in CODE or isinstance(value, type):
                continue
            if id(value) not in seen and (parts := parts_of(value, self.ownership)) is not None:
                seen[id(value)] = value
                undo.append(saved_contents(value))
                pending += parts[:PARTS_MAX]
        return undo

    def restore(self) -> bool:
        """Undo the changes since `save`. Return False if one is left, as that of an iterator is."""
        if self._undo is None:
            return False
        try:
            # A later place may share an object with an earlier one, which has its first contents.
            for undo in reversed(self._undo):
                undo()
        except (AttributeError, TypeError):  # An object rejects the assignment.
            return False
        self._earlier_change = None
        return not self.changed()

    def guarded(self, step: Callable[..., _T], *args: Any) -> _T:
        """Return `step(*args)`. If that changes hidden state, undo it and raise an error."""
        if self.changed(is_quick=True):  # This step is not to blame. The gate reports the change.
            return step(*args)
        try:
            return step(*args)
        finally:
            if change := self.changed(is_quick=True):
                self.restore()
                raise UndoneChange(*hidden_state_error(change).args)


def hidden_state_error(change: Change) -> DeterminismError:
    """Return the error for a `change` that `HiddenState.changed` has found."""
    kind, place, name = change
    return DeterminismError(
        f"{kind.__name__} changes {place.text}: state outside a node's fields is not saved or "
        "restored by the search, so verdicts could be wrong. Declare a field, or for an adopted "
        "object set an attribute in its constructor; or, if no behaviour depends on it, as with a "
        f'cache, write World.of(..., allows=["{ONE_PLACE}{name}"])'
    )


def _holder_of(look: Callable[[], Any]) -> object:
    """Return the object that has the variable which `look` reads."""
    if isinstance(look, Global):
        return look.space
    if isinstance(look, Cache):
        return look.cached
    return look.owner if isinstance(look, Attribute | MemberNames) else look


def _is_container_with_attributes(value: object) -> bool:
    """Return whether `value` may have attributes beside the items that are its `parts_of`."""
    is_standard = type(value).__module__ in ("builtins", "collections")
    return not is_standard and isinstance(value, dict | list | set | deque)


def _is_aside(frame: FrameType) -> bool:
    """Return whether `frame` is no part of the handler inside which it runs.

    That goes for imports, logging, finalizers, progress reports, latencies and `mutate=`.
    """
    for caller, _ in walk_stack(frame):
        module = caller.f_globals.get("__name__")
        if module == CodeObserver.__module__:
            break
        if is_outside_runs(module) or module in _ASIDE or caller.f_code.co_name == "__del__":
            return True
    return False


def _may_be_temporary(frame: FrameType) -> bool:
    """Return whether the function in `frame` may belong to an object that each step copies."""
    code = frame.f_code
    if "<locals>" not in code.co_qualname:
        return False
    callers = (caller.f_globals.get("__name__") for caller, _ in walk_stack(frame))
    return "self" in code.co_freevars or _ADOPTED in callers
