"""Wraps the functions of a user's CRDT as pure functions on immutable snapshots of replicas."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property, lru_cache, partial
from string import ascii_lowercase
from typing import Any, NamedTuple, TypeVar

from happysim.content.snapshots.interning import snapshot_cache
from happysim.content.snapshots.restoring import class_of
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.uncompared import first_uncompared
from happysim.errors import FreezeError, HappysimError, ProtocolError
from happysim.invariants.differences import texts_around_difference
from happysim.model.adoption.adopted import Called, Saved
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.sandbox.panics import exception_or_panic
from happysim.suites.crdts.rejections import Origin, Rejection, add_precondition

_T = TypeVar("_T")
# What follows the beginning of a text that was cut.
_DIGEST = "... #"
# Picks one of several labels, as `Host.choose` does.
Pick = Callable[[Sequence[Any]], Any]


class Update(NamedTuple):
    """A function that updates a replica. `label` names it in errors."""

    function: Callable[..., Any]
    label: str
    takes_choose: bool


class Updated(NamedTuple):
    """A replica after an update, and the operation to broadcast (None for a state-based CRDT)."""

    replica: Saved
    operation: Snapshot | None = None


@dataclass(frozen=True)
class Definition:
    """The validated arguments of `state_crdt` or `op_crdt`.

    `receive` is the user's `merge` function in the first case, and `apply` in the second.
    `repeats` is the most deliveries in one execution that bring no update, but change a replica.
    """

    kind: Callable[[Any], Any]
    ids: tuple[Any, ...]
    updates: tuple[Update, ...]
    receive: Callable[[Any, Any], Any]
    value: Callable[[Any], Any]
    state: Callable[[Any], Any] | None
    operations: int
    is_state_based: bool
    apply_locally: bool = False
    delivery: str = "at_least_once"
    repeats: int = 1
    are_replicas_given: bool = False
    are_operations_given: bool = False
    rejects: tuple[type[BaseException], ...] = ()

    @property
    def title(self) -> str:
        """The text that names this CRDT in errors, such as "state_crdt(MySet)"."""
        name = getattr(self.kind, "__name__", "...")
        return f"{'state_crdt' if self.is_state_based else 'op_crdt'}({name})"

    def with_replicas(self, count: int) -> Definition:
        """Return this definition with `count` replicas. Further ones get the next letters."""
        return replace(self, ids=(*self.ids, *ascii_lowercase[len(self.ids) : count]))


@dataclass(frozen=True)
class Conventions:
    """The calling conventions of a user's CRDT, which `probe.py` finds by trial calls.

    Attributes:
        update_deltas: Some update changes its replica, and returns that change as another one.
        receive_deltas: `merge` or `apply` does so.
        merges_states: `merge` takes the result of `state`, instead of a replica.
        preconditions: Pairs of an update's index and an exception with which it rejects a call.
    """

    update_deltas: bool = False
    receive_deltas: bool = False
    merges_states: bool = False
    preconditions: frozenset[tuple[int, type]] = frozenset()

    def is_precondition(self, definition: Definition, index: int, error: BaseException) -> bool:
        """Return whether `error` says that the update number `index` does not apply."""
        # Some libraries raise `BaseException` itself. Its subclasses would include every bug.
        bases = tuple(kind for kind in definition.rejects if kind is not BaseException)
        is_declared = type(error) in definition.rejects or isinstance(error, bases)
        if is_declared and not isinstance(error, HappysimError):
            return True
        return (index, type(error)) in self.preconditions


class DataType:
    """A user's CRDT, wrapped so that each operation takes and returns immutable replicas.

    In each call, `seconds` is the time on the replica's clock.
    """

    def __init__(self, definition: Definition, conventions: Conventions) -> None:
        self.definition, self.conventions = definition, conventions
        # For properties. Handlers call the functions themselves, so that the search can repeat a
        # call to test that it is deterministic.
        self.merged = snapshot_cache(self._merged)
        self.applied = snapshot_cache(self._applied)
        self.difference = cache(self._difference)
        self.disagreement = cache(self._disagreement)
        self.can_change = cache(self._can_change)
        self._observed = cache(self._observe)

    # Properties add to it, so it is a cached property for the same reason as the next.
    @cached_property
    def uncompared(self) -> set[str]:
        """The parts that `==` ignores, in which replicas with the same updates have differed."""
        return set()

    # Handlers add to it, and the check for hidden state skips a cached property.
    @cached_property
    def rejections(self) -> dict[Origin, Rejection]:
        """The exceptions with which `update` has skipped a call."""
        return {}

    def new(self, replica_id: Any) -> Saved:
        """Return a new replica."""
        return Saved.made_by(_construct, self.definition.kind, replica_id)

    # -- updates ---------------------------------------------------------------------------------

    def call_update(self, replica: Saved, index: int, seconds: int, pick: Pick) -> Called:
        """Call the user's update function number `index` on a copy of `replica`, at time `seconds`.

        Returns the copy and the function's result. `pick` selects an option for each call of
        `choose`. The function is restarted after each pick, with the picks so far as plain data,
        because `adopt` may have to repeat the call later.
        """
        update, picks = self.definition.updates[index], tuple[int, ...]()
        while True:
            given = (picks,) if update.takes_choose else ()
            try:
                return replica.after(seconds, _update, update.function, *given)
            except _Undecided as undecided:
                labels = undecided.labels
            if not labels:
                return Called(replica, None)
            picks += (labels.index(pick(labels)),)

    def update(self, replica: Saved, index: int, seconds: int, pick: Pick) -> Updated | None:
        """Run the user's update function number `index` on a copy of `replica`, at time `seconds`.

        Returns the new replica and its operation, or None if the update changes nothing or its
        precondition fails. `pick` selects an option for each call of `choose`.
        """
        try:
            called = self.call_update(replica, index, seconds, pick)
        except exception_or_panic() as error:
            if self.conventions.is_precondition(self.definition, index, error):
                add_precondition(self.rejections, index, error)
                return None
            raise
        if self.definition.is_state_based:
            after = self._updated(replica, called, seconds)
            return None if after.snapshot == replica.snapshot else Updated(after)
        after, result, _ = called
        if result is None:
            if self.has_changed(replica, after):
                raise ProtocolError(
                    f"{self.definition.title}: {self.definition.updates[index].label} changed the "
                    "replica but returned no operation; return what the other replicas must apply"
                )
            return None
        operation = self._saved(result, f"the operation of {self.definition.updates[index].label}")
        if self.definition.apply_locally:
            after = self.receive(after, operation, seconds)
        return Updated(after, operation)

    def _updated(self, before: Saved, called: Called, seconds: int) -> Saved:
        """Return the replica after an update of `before`: the changed or the returned one.

        A returned replica may also be a delta. That is part of the changed replica, so merging it
        in shows nothing new.
        """
        after, has_deltas = called.after, self.conventions.update_deltas
        if not returns_replica(called) or self.looks_changed(before, after):
            return after
        if not has_deltas and not self.has_changed(before, after):
            return _returned(called)
        if has_deltas and after.snapshot.uncopied:
            return after
        new = _returned(called)
        merged = self.receive(after, self.payload(new), seconds)
        return new if self.looks_changed(after, merged) else after

    def _can_change(self, replica: Saved, index: int, seconds: int) -> bool:
        """Return whether the update number `index` changes `replica` for some choice."""
        found = outcomes(partial(self.update, replica, index, seconds))
        return any(
            isinstance(each, BaseException)
            or (each is not None and self.has_changed(replica, each.replica))
            for each in found
        )

    def looks_changed(self, before: Saved, after: Saved) -> bool:
        """Return whether the value or state of the replica `after` differs from that `before`."""
        return after.snapshot != before.snapshot and self.difference(before, after) is not None

    def has_changed(self, before: Saved, after: Saved) -> bool:
        """Return whether the replica `after` a call differs from the one `before` it."""
        if after.snapshot.is_opaque:
            # The snapshot of an uncopyable object changes with every call, so compare its values.
            return self.difference(before, after) is not None
        return after.snapshot != before.snapshot

    # -- merging and applying --------------------------------------------------------------------

    def payload(self, replica: Saved) -> Snapshot:
        """Return the state that `replica` sends to its peers for them to merge."""
        state = self.definition.state
        if state is None or not self.conventions.merges_states:
            return replica.snapshot
        return self._saved(replica.read(state), "the result of state=")

    def call_receive(self, replica: Saved, payload: Snapshot, seconds: int) -> Called:
        """Call the user's `merge` or `apply` with a copy of `replica` and a peer's `payload`.

        Returns the copy and the function's result. `seconds` is the time on the replica's clock.
        """
        return replica.after(seconds, _receive, self.definition.receive, payload)

    def receive(self, replica: Saved, payload: Snapshot, seconds: int) -> Saved:
        """Return `replica` after it has merged a state or applied an operation."""
        called = self.call_receive(replica, payload, seconds)
        if self.conventions.receive_deltas or not returns_replica(called):
            return called.after
        return called.after if self.looks_changed(replica, called.after) else _returned(called)

    def _applied(self, replica: Saved, payload: Snapshot) -> Saved:
        return self.receive(replica, payload, self.definition.operations)

    def _merged(self, replica: Saved, other: Saved) -> Saved:
        return self.applied(replica, self.payload(other))

    def _saved(self, value: Any, what: str) -> Snapshot:
        snapshot = Snapshot.of(value)
        if snapshot.uncopied:
            raise FreezeError(
                f"{self.definition.title}: {what} holds a {snapshot.uncopied}, which cannot be "
                "copied; return plain data, such as a tuple or bytes"
            )
        return snapshot

    # -- comparing -------------------------------------------------------------------------------

    def _observe(self, replica: Saved, part: str) -> Any:
        return replica.read(getattr(self.definition, part))

    def _difference(self, one: Saved, other: Saved) -> tuple[str, str] | None:
        """Return the values or states of two replicas as texts if they differ, else None."""
        for part in ("value", "state") if self.definition.state else ("value",):
            mine, theirs = self._observed(one, part), self._observed(other, part)
            if not self._are_equal(mine, theirs, part):
                self.check_comparable(one, part)
                self.check_comparable(other, part)
                prefix = "" if part == "value" else "the state "
                texts = text_of(mine), text_of(theirs)
                if any(_DIGEST in text for text in texts):
                    texts = texts_around_difference(mine, theirs)
                return prefix + texts[0], prefix + texts[1]
        return None

    def _disagreement(self, one: Saved, other: Saved) -> tuple[str, str] | None:
        """Return the `difference` of two replicas with the same updates, and note what it omits."""
        found = self.difference(one, other)
        if found is None:
            mine = self._observed(one, "value")
            theirs = self._observed(other, "value")
            if part := first_uncompared(mine, theirs, allows=()):
                self.uncompared.add(part)
        return found

    def check_comparable(self, replica: Saved, part: str) -> None:
        """Raise `ProtocolError` if the `value` or `state` of `replica` does not equal itself.

        `part` is "value" or "state", and names the function whose results are compared with `==`.
        """
        found = self._observed(replica, part)
        if not self._are_equal(found, self._observe(replica, part), part):
            raise self._not_comparable(found, part)

    def _are_equal(self, one: Any, other: Any, part: str) -> bool:
        try:
            return bool(one == other)
        except (TypeError, ValueError) as error:
            raise self._not_comparable(one, part) from error

    def _not_comparable(self, found: Any, part: str) -> HappysimError:
        advice = "call it" if callable(found) else "return plain data, such as a list, set or dict"
        return ProtocolError(
            f"{self.definition.title}: {part}= returned a {type(found).__name__} that is not "
            f"comparable, because == is not true even for two copies of one replica; {advice}"
        )


def outcomes(call: Callable[[Pick], _T]) -> Iterator[_T | BaseException]:
    """Yield the result or exception of `call(pick)` for every sequence of options from `pick`."""
    pending: list[list[int]] = [[]]

    def pick(given: list[int], used: list[int], labels: Sequence[Any]) -> Any:
        if len(used) == len(given):
            pending.extend([*used, other] for other in range(1, len(labels)))
            given.append(0)
        used.append(given[len(used)])
        return labels[used[-1]]

    while pending:
        try:
            result = call(partial(pick, pending.pop(), []))
        except HappysimError:
            raise
        except exception_or_panic() as error:
            yield error
        else:
            yield result


def text_of(value: Any) -> str:
    """Return `value` as one short line that does not depend on the hash seed."""
    return repr(Snapshot.of(value))


_text_of_atom = lru_cache(maxsize=1024, typed=True)(text_of)


def options_in_order(options: Iterable[Any]) -> list[Any]:
    """Return the `options` of a call of `choose`. A set is sorted, whatever the hash seed."""
    if not isinstance(options, set | frozenset):
        return list(options)
    are_atoms = EXACT_ATOMS.issuperset(map(type, options))
    return sorted(options, key=_text_of_atom if are_atoms else text_of)


class _Undecided(BaseException):
    """Aborts a user's update at a call of `choose` for which no option is selected yet.

    `labels` are the options of that call.
    """

    def __init__(self, labels: list[Any]) -> None:
        self.labels = labels


def _construct(kind: Callable[[Any], Any], replica_id: Any) -> Any:
    return kind(replica_id)


def _update(replica: Any, function: Callable[..., Any], picks: Iterable[int] | None = None) -> Any:
    if picks is None:
        return function(replica)
    left = list(picks)

    def choose(options: Iterable[Any]) -> Any:
        listed = options_in_order(options)
        if not left:
            are_plain = EXACT_ATOMS.issuperset(map(type, listed))
            raise _Undecided(listed if are_plain else list(range(len(listed))))
        return listed[left.pop(0)]

    return function(replica, choose)


def _receive(replica: Any, function: Callable[[Any, Any], Any], payload: Snapshot) -> Any:
    if type(payload.tree) is bytes:  # As in most compiled libraries, whose calls are replayed.
        return function(replica, payload.tree)
    return function(replica, Saved(payload).copy())


def returns_replica(called: Called) -> bool:
    """Return whether a user's function has returned a replica other than the one it was given."""
    if called.is_itself or called.result is None:
        return False
    return is_replica_class(class_of(called.after.snapshot.tree), type(called.result))


def is_replica_class(mine: type, theirs: type) -> bool:
    """Return whether `theirs` is a class of replicas, like `mine`.

    It is if it is a subclass or a base of that, or has the same base from the same module.
    """
    bases = [each for each in mine.__mro__[:-1] if each.__module__ == mine.__module__]
    return issubclass(mine, theirs) or issubclass(theirs, (mine, *bases))


def _returned(called: Called) -> Saved:
    snapshot = Snapshot.of(called.result, is_own=True)
    if snapshot.uncopied:
        raise FreezeError(
            f"the new {type(called.result).__name__} holds a {snapshot.uncopied}, which cannot be "
            "copied; wrap it in a class whose methods change the replica in place"
        )
    return Saved(snapshot, called.after.outside)
