"""The state behind an adopted object's proxy: a snapshot, a live copy, and the recorded calls.

Between handlers the object is a snapshot, and the next handler that uses it gets a copy. An object
that holds a generator, or an opaque C object, cannot be copied. It is rebuilt by replaying its
calls, so all calls are recorded.

The digest of an opaque object includes the names `_Call`, `_Resumption` and `_method`, and saved
traces hold such digests. Do not rename them.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Generator
from contextlib import suppress
from functools import lru_cache, partial
from types import FunctionType, GeneratorType
from typing import Any, NamedTuple, Protocol

from happysim.content.snapshots.global_objects import Way
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.text import Texts
from happysim.content.snapshots.tree import BOOL, INSTANCE
from happysim.errors import DeterminismError, FreezeError, ProtocolError
from happysim.model.adoption import unique_ids
from happysim.model.adoption.adopted_originals import call_with_originals
from happysim.model.adoption.adopted_outside import AdoptedSandbox, Outside
from happysim.model.adoption.adopted_sharing import Sharing, note_copied_globals, on_stack, parts_of
from happysim.model.adoption.connected_calls import fired
from happysim.model.adoption.id_use import depends_on_ids
from happysim.model.adoption.kept_orders import Elements, listed_orders
from happysim.model.host import Host
from happysim.model.site import OLD_STEPS, Site, SiteOwner
from happysim.sandbox import set_reads
from happysim.sandbox.cpython import EXACT_ATOMS, FIELD_ATOMS
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.real_files import CHECKED
from happysim.sandbox.text_hashes import HASH_CALLS

ABSENT: Any = object()
_LEAVES = (Snapshot,)


class CallObserver(Protocol):
    """Sees the calls on adopted objects. Each object is identified by its `AdoptedState`."""

    def call(self, held: Any, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        """Return `function(*arguments, **keywords)`, which uses or creates the object `held`."""

    def continued(self, maker: Any, held: Any) -> None:
        """Note that the object which was created as `maker` is `held` from now on."""


class _Observed(threading.local):
    by: CallObserver | None = None


OBSERVED = _Observed()


class _Call(NamedTuple):
    """A recorded call on an adopted object, which can be replayed to rebuild that object.

    `given` holds the function and its arguments, or is None if they cannot be copied. If they are
    immutable, it is their tuple until `_recorded` is called. `outside` is the virtual clock and
    randomness before the call, `drawn` has its random draws, and `readings` its host's clocks.
    """

    given: Any
    outside: Outside
    drawn: tuple[int, ...]
    has_raised: bool
    readings: tuple[tuple[str, int], ...] = ()

    def repeat(self, *target: Any) -> Any:
        assert self.given is not None
        given = _recorded(self).given
        function, arguments, keywords = _lasting_copy(given) or given.copy()
        sandbox = AdoptedSandbox(self.outside, repeated=self.drawn, readings=self.readings)
        try:
            return sandboxed(sandbox, partial(function, *target, *arguments, **keywords))
        except exception_or_panic():
            if not self.has_raised:
                raise
            return None


class _Resumption(NamedTuple):
    """A recorded `call` on a generator, which was the result of the call `back` places earlier."""

    call: _Call
    back: int


def _recorded(call: Any) -> Any:
    """Return the `_Call` or `_Resumption` `call` with a snapshot of what it was given."""
    if type(call) is _Resumption:
        return call._replace(call=_recorded(call.call))
    if type(call.given) is tuple:
        return call._replace(given=Snapshot.of(call.given, leaves=_LEAVES))
    return call


@lru_cache(maxsize=1024)
def _lasting_copy(given: Snapshot) -> Any:
    """Return one copy of `given` for all replays of its call, or None if a call could change it."""
    function, arguments, keywords = given.copy()
    if keywords or not _is_constant((function, arguments)):
        return None
    return function, arguments, keywords


def _is_constant(value: Any) -> bool:
    kind = type(value)
    if kind is tuple:
        return all(map(_is_constant, value))
    if kind is partial:
        return not value.keywords and _is_constant((value.func, value.args))
    if kind is FunctionType:
        return "<locals>" not in value.__code__.co_qualname  # Copies share such a function.
    return kind in FIELD_ATOMS or kind in (type, Snapshot)


def _observed(sandbox: AdoptedSandbox, function: Any, /, *arguments: Any) -> Any:
    """Return `function(*arguments)`, run in `sandbox`, which also sees sets and hashes."""
    with set_reads.SHOWN_READS, HASH_CALLS:
        return sandboxed(sandbox, function, *arguments)


def repeat_calls(calls: list[Any], made: Any) -> None:
    """Replay the recorded `calls` on the object `made`."""
    generators: list[Any] = []
    for each in calls:
        is_resumed = type(each) is _Resumption
        result = each.call.repeat(generators[-each.back]) if is_resumed else each.repeat(made)
        generators.append(result if type(result) is GeneratorType else None)


class AdoptedState:
    """An adopted object: a snapshot and, once it is used, a live copy with its recent calls."""

    # The objects in the arguments of the last call, or None if they could not be inspected.
    arguments: list[Any] | None = None
    # Whether it has read its own clock, and not that of a host.
    has_read_clock = False
    # See `AdoptedSandbox.pick_time`. It applies to the next call only.
    pick_time: Callable[[], int] | None = None
    # See `AdoptedSandbox.tokens`.
    tokens = 0
    # See `AdoptedSandbox.notes`.
    notes: frozenset[str] = frozenset()
    # The site of its node, once a property has read it from there.
    site: Site | None = None
    # Whether it holds a random id, or one of its calls has drawn or got one.
    _has_ids = False
    _object = ABSENT
    _sharing: Sharing | None = None

    def __init__(self, snapshot: Snapshot, outside: Outside, is_value: bool = False) -> None:
        # A value, such as a replica's state machine, never reads the clock of a host. The
        # arguments of its calls do not change afterwards.
        self.snapshot, self.outside, self._is_value = snapshot, outside, is_value
        self.calls: list[Any] = []
        if CHECKED.has_copies:  # Their finalizers must not run when the user's code drops a node.
            FINALIZERS.anchor(self)
        # What the handler has got from the object. It must not be opaque, if the calls turn out to
        # have made the object so, and must not hold a global that they change.
        self._results: list[Any] = []
        # All that user code has got from it, which a handler may have stored in a field.
        self._handed_out: list[Any] = []

    @property
    def sharing(self) -> Sharing:
        if self._sharing is None:
            self._sharing = Sharing(self.snapshot.shared, interns=self.snapshot.interns)
        return self._sharing

    @property
    def object(self) -> Any:
        if self._object is ABSENT:
            self._object = self._replayed() if self.snapshot.uncopied else self.snapshot.copy()
        return self._object

    @property
    def is_live(self) -> bool:
        return self._object is not ABSENT

    @property
    def may_share(self) -> bool:
        """Whether the object may hold a copy of a value in a field of its node."""
        return bool(self.snapshot.shared) or (self._sharing is not None and self._sharing.is_active)

    def parts(self) -> list[Any]:
        """Return the objects in the live copy, if there is one."""
        return parts_of(self._object, self.snapshot.interns) if self.is_live else []

    def _replayed(self) -> Any:
        origin, *calls = self.snapshot.history
        made = origin.repeat() if isinstance(origin, _Call) else origin.copy()
        repeat_calls(calls, made)
        found = Snapshot.of(made, is_own=True, interns=self.snapshot.interns).tree
        if found != self.snapshot.tree:
            was, now = Texts(self.snapshot.tree).by_path, Texts(found).by_path
            path = next((each for each in was if was[each] != now.get(each)), "")
            raise DeterminismError(
                f"{_why_replayed(made, self.snapshot)}; but after the replay self{path} is "
                f"{now.get(path, 'unset'):.60}, not {was[path]:.60}. To change it, use its "
                "methods, or adopt.call(object, function)"
            )
        return made

    def run(
        self,
        target: tuple[Any, ...],
        function: Any,
        arguments: Any,
        keywords: Any,
        host: Any = None,
    ) -> Any:
        """Call `function` with the object's virtual clock and randomness, and record the call.

        `target` holds the object, as the first argument. It is empty if the call creates it.
        Passing the handler's `host` saves a search of the stack.
        """
        given = self._given(target, function, arguments, keywords)
        seed, has_raised = "" if target else given, True
        around = AdoptedSandbox(self.outside, seed, None, () if self._is_value else None)
        around.target = target
        if self.pick_time is not None:
            around.pick_time = self.pick_time
            self.pick_time = None
        around.interns = self.snapshot.interns
        if host is not None:
            around._host = host
        else:
            around.site_of_reader = self._site_of_reader
        note_copied_globals(self.snapshot)
        try:
            call = function if OBSERVED.by is None else partial(OBSERVED.by.call, self, function)
            call = partial(call, **keywords) if keywords else call
            if self.snapshot.held is None:
                result = _observed(around, call, *target, *arguments)
            else:
                call = partial(_observed, around, call, *target, *arguments)
                live = self._object, *target
                result = call_with_originals(call, self.snapshot, live, self._results)
            has_raised = False
        finally:
            readings = (*around.readings.items(),)
            made = given, around.before, tuple(around.drawn), has_raised, readings
            self.calls.append(tuple.__new__(_Call, made))
            self.outside = around.outside
            self.has_read_clock |= around.has_read_clock
            self.tokens += around.tokens
            if unique_ids.are_drawn() and not has_raised:
                self._check_ids(around)
            self.notes |= around.notes
            if around.rejected is not None:
                raise around.rejected
        if around.seen_sets:
            with suppress(FreezeError):  # That is reported after the handler, if it lasts.
                after = Snapshot.of(target[0] if target else result, is_own=True)
                self._keep_orders(after, around.seen_sets)
        return result

    def _given(self, target: tuple[Any, ...], function: Any, arguments: Any, keywords: Any) -> Any:
        """Return `_Call.given` for a call that is about to run, and set `self.arguments`."""
        is_fixed = function is _method or function is getattr
        is_fixed = is_fixed and not keywords and FIELD_ATOMS.issuperset(map(type, arguments))
        if target and (is_fixed or function is fired or self._is_value):
            self.arguments = []
            return function, arguments, keywords
        parts: list[Any] = []
        try:
            given = Snapshot.of((function, arguments, keywords), leaves=_LEAVES, parts=parts)
        except FreezeError:  # `now` reports this if the call has to be replayed.
            self.arguments = None
            return None
        self.arguments = [it for it in parts if it is not keywords]
        if _has_set((*arguments, *keywords.values())):
            self._keep_orders(given)
        return None if given.uncopied else given

    def _keep_orders(self, holder: Snapshot, among: Collection[Elements] | None = None) -> None:
        """Let the new sets in `holder` keep the order of its lists; see `kept_orders.py`."""
        if self._is_value:
            return
        known = {frozenset(order) for order in self.outside.orders}
        orders = listed_orders(holder, self.snapshot, among)
        new = [order for order in orders if frozenset(order) not in known]
        if new and not self._has_old_steps():
            self.outside = self.outside._replace(orders=(*self.outside.orders, *new))

    def _has_old_steps(self) -> bool:
        host = on_stack(Host)
        return OLD_STEPS.get() if host is None else host._site.has_old_steps

    def _check_ids(self, around: AdoptedSandbox) -> None:
        """Note it if the last call, which ran in `around`, depends on the values of random ids."""
        call = self.calls[-1]
        inputs = self.snapshot, call.given, call.drawn
        self._has_ids = self._has_ids or unique_ids.has_ids(inputs)
        if not self._has_ids or OBSERVED.by is not None or not around.watches_ids:
            return

        def repeat(given: Snapshot, drawn: tuple[int, ...], *target: Any) -> Any:
            return call._replace(given=given, drawn=drawn).repeat(*target)

        def before() -> tuple[Any, ...]:
            if not around.target:
                return ()
            made = self.snapshot.copy()
            repeat_calls(self.calls[:-1], made)
            return (made,)

        given = _recorded(call).given
        if given is None or depends_on_ids(repeat, before, given, call.drawn):
            around.note_id_values()

    def _site_of_reader(self) -> Site | None:
        """Return the site of the node whose guard, or a property, is using the object."""
        if self.site is not None:
            return self.site
        owner: SiteOwner | None = on_stack(SiteOwner)
        return None if owner is None else owner.site

    def current(self) -> Any:
        """Return the live copy, with the current values of the fields that it shares."""
        if (made := self._object) is ABSENT:
            made = self.object
        if self._sharing is not None or self.snapshot.shared:
            self.sharing.attach(made)
            self.sharing.refresh(made, bool(self.snapshot.uncopied))
        return made

    def use(self, function: Any, arguments: Any, keywords: Any) -> Any:
        """Run `function` on the object for user code, and watch what it shares with its node."""
        try:
            result = self.run((self.current(),), function, arguments, keywords)
        finally:
            if self.arguments != []:  # None is not empty, but unknown.
                self.sharing.receive(self.arguments)
        if self._sharing is not None:
            self._sharing.check(self._object)
        return result

    def call(self, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        return self.checked_result(self.use(function, arguments, keywords))

    def checked_result(self, value: Any) -> Any:
        """Return `value`, a result that the adopted object hands to a handler.

        Raises `ProtocolError` if it is opaque, because changes to it could not be recorded.
        """
        if type(value) is GeneratorType:
            return _ReturnedGenerator(self, value)
        if type(value) in FIELD_ATOMS:
            return value
        self._handed_out.append(value)
        if self.snapshot.is_opaque:
            if _is_opaque(value) and (now := self.now()).is_opaque:
                raise _lost_changes(self.object, now, value)
        elif self.calls or (self.snapshot.held is not None and on_stack(Host)):
            self._results.append(value)
        return value

    def now(self, parts: list[Any] | None = None) -> Snapshot:
        """Return a snapshot of the object's current state, and append its objects to `parts`."""
        if self._object is ABSENT:
            return self.snapshot.sharing(())
        found = snapshot_of(
            self._object, self._history, parts, self.snapshot.interns, self._is_value, Way.MODULE
        )
        for value in filter(_is_opaque, self._results if found.is_opaque else ()):
            raise _lost_changes(self._object, found, value)
        if self.snapshot.left_behind:
            found.left_behind = self.snapshot.left_behind
        note_copied_globals(found)
        return found

    def _history(self) -> tuple[Any, ...]:
        earlier = self.snapshot.history or [self.snapshot.sharing(())]
        return *earlier, *map(_recorded, self.calls)

    def atom(self, name: str) -> Any:
        """Return the attribute `name` from the snapshot, if it is an atom there and up to date.

        Otherwise return `ABSENT`. An object that is only read in this way is never copied.
        """
        root = self.snapshot.tree
        is_plain = type(root) is tuple and root[0] == INSTANCE
        if not is_plain or name not in (names := root[2::2]) or self.may_share:
            return ABSENT
        part = root[3 + 2 * names.index(name)]
        if type(part) is tuple and part[0] == BOOL:
            part = bool(part[1])
        return part if type(part) in FIELD_ATOMS else ABSENT

    def saved(self) -> Snapshot:
        """Return a snapshot that also says which parts are shared with the node."""
        if self._handed_out:
            self.sharing.hand_out(self._handed_out)
        if not self.may_share:
            return self.now()
        parts: list[Any] | None = None
        if self.is_live:
            parts = []
            self.sharing.attach(self._object)
        return self.now(parts).sharing(self.sharing.shared(self._object, parts))

    def settle(self) -> None:
        self.snapshot, self.calls, self.arguments = self.saved(), [], None
        self._results, self._sharing, self._handed_out = [], None, []
        if not self.snapshot.uncopied:
            self._object = ABSENT


class _ReturnedGenerator(Generator[Any, Any, Any]):
    """The `generator` that the last call on the object `held` has returned. Each step is a call."""

    def __init__(self, held: AdoptedState, generator: Any) -> None:
        self._held, self._generator, self._made_by = held, generator, len(held.calls) - 1

    def send(self, value: Any, /) -> Any:
        return self._step("send", value)

    def throw(self, error: Any, /, *rest: Any) -> Any:
        return self._step("throw", error, *rest)

    def _step(self, *call: Any) -> Any:
        held = self._held
        try:
            item = held.run((self._generator,), _method, call, {})
        finally:
            held.calls[-1] = _Resumption(held.calls[-1], len(held.calls) - 1 - self._made_by)
        held.sharing.receive(held.arguments)
        held.sharing.check(held.object)
        return held.checked_result(item)


def _has_set(values: tuple[Any, ...]) -> bool:
    return any(issubclass(type(value), (set, frozenset)) for value in values)


def _is_opaque(value: Any) -> bool:
    with suppress(FreezeError):  # If the object holds it, it is rejected after the handler.
        return type(value) not in EXACT_ATOMS and Snapshot.of(value).is_opaque
    return False


def _lost_changes(made: Any, now: Snapshot, result: Any) -> ProtocolError:
    return ProtocolError(
        f"{_why_replayed(made, now)}; changes to the {type(result).__name__} that it returned "
        "would be lost. Make them all inside one adopt.call(object, function) that returns plain "
        "data"
    )


def snapshot_of(
    made: Any,
    calls_of: Callable[[], Any],
    parts: list[Any] | None,
    interns: bool = True,
    is_value: bool = False,
    way: Way = Way.METHOD,
) -> Snapshot:
    """Take a snapshot of `made`. If it cannot be copied, `calls_of()` gives its history.

    The default `way` is that of a new object, whose constructor will not run again.
    """
    # Aliases would separate the replicas of a CRDT by the routes on which their items arrived.
    later = None if is_value and interns else way
    found = Snapshot.of(made, is_own=True, parts=parts, interns=interns, way=later)
    if not found.uncopied:
        return found
    history = calls_of()
    if not history:
        raise FreezeError(
            f"{_why_replayed(made, found)}, including its constructor: write "
            f"adopt({type(made).__name__}, *arguments), or adopt(function) with a factory function"
        )
    calls = (each.call if type(each) is _Resumption else each for each in history)
    if any(type(each) is _Call and each.given is None for each in calls):
        raise FreezeError(
            f"{_why_replayed(made, found)}; but one call had an argument that cannot be saved, "
            "such as the host or the node. Pass plain data, and send what the call returns"
        )
    return Snapshot(found.tree, found.uncopied, found.is_opaque, history, aliases=found.aliases)


def _why_replayed(made: Any, snapshot: Snapshot) -> str:
    return (
        f"the adopted {type(made).__name__} holds a {snapshot.uncopied}, which cannot be copied, "
        "so it is rebuilt by replaying its calls"
    )


def _method(target: Any, name: str, /, *arguments: Any, **keywords: Any) -> Any:
    return getattr(target, name)(*arguments, **keywords)


call_method = _method
