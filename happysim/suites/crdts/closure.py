"""Proves the laws of a CRDT on sets of replica states, without enumerating delivery orders.

Nearly all global states of the replicas differ only in who has received what so far. So this search
branches only on updates. For each history of updates it computes a closure: every state that each
replica can reach after its last update, by any deliveries. It checks the laws on all combinations.

That is an over-approximation. Every reachable global state is such a combination, so a law that
holds in all of them is proved. But two states of a closure may exclude each other, so a failure is
only a suspicion, which the breadth-first search has to confirm.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache, partial
from itertools import combinations, islice, product
from typing import Any, NamedTuple, TypeVar

from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.adoption.adopted import Saved
from happysim.sandbox.panics import exception_or_panic
from happysim.suites.crdts import equations
from happysim.suites.crdts.data_type import DataType, Pick, Updated, outcomes
from happysim.suites.crdts.laws import Law
from happysim.suites.crdts.replicas import ReplicaHost

_T = TypeVar("_T")
# Work in nominal microseconds: a call of the user's code, each earlier call that it must repeat to
# rebuild its replica, a cached delivery, and an equation whose calls are cached.
_CALL, _REPEATED_CALL, _DELIVERY, _EQUATION = 50, 500, 1, 5
# A call also costs one unit for so many characters of its replica's state.
_CHARACTERS_PER_UNIT = 4
# The search can stop after each state of a replica. A step takes so many of those parts.
_PARTS_PER_STEP = 20
# A part also ends after this much work, which a few equations take if replicas are rebuilt.
_PART_WORK = 20_000
# The equations of `merge`, each with the most replicas that it takes.
_MERGE_LAWS = (
    (Law.COMMUTATIVE, equations.commutativity, 2),
    (Law.ASSOCIATIVE, equations.associativity, 3),
    (Law.IDEMPOTENT, equations.idempotence, 2),
)


class _Local(NamedTuple):
    """The state of one `Replica`. `crdt` is the number of its object, and `seen` a set of bits."""

    crdt: int
    seen: int = 0
    repeats: int = 0


class _Message(NamedTuple):
    """A payload's number, the updates that it brings, and those that must be seen before it."""

    sender: int
    payload: int
    updates: int
    after: int = 0


class _History(NamedTuple):
    """Some updates: each replica's state after its last one, and the messages up to then."""

    starts: tuple[_Local, ...]
    messages: frozenset[_Message]


class _Numbered:
    """An `Algebra` that numbers replicas and payloads, and makes each distinct call once."""

    def __init__(self, data_type: DataType, assumed: set[str]) -> None:
        self.work = 0
        self.has_opaque = False
        self.values: list[Any] = []
        self._data_type, self._assumed = data_type, assumed
        self._numbers: dict[Saved | Snapshot, int] = {}
        self._of_call: set[str] = set()
        self._hosts = [ReplicaHost(str(e), self._of_call) for e in data_type.definition.ids]
        # By replica and payload: the result of a call that has used no clock and no randomness.
        self._pure: dict[tuple[int, int], int] = {}
        self.payload, self.merged = cache(self._payload), cache(self._merged)
        self.applied, self.difference = cache(self._applied), cache(self._difference)
        self.received, self.updated = cache(self._received), cache(self._updated)
        self.disagrees = cache(self._disagrees)
        self._price = cache(self._price_of)

    def number(self, value: Saved | Snapshot) -> int:
        number = self._numbers.setdefault(value, len(self.values))
        if number == len(self.values):
            self.values.append(value)
        return number

    def _charged(self, crdt: int) -> Saved:
        """Return the replica with the number `crdt`, and count the work of a call on it."""
        self.work += self._price(crdt)
        replica: Saved = self.values[crdt]
        return replica

    def _price_of(self, crdt: int) -> int:
        snapshot = self.values[crdt].snapshot
        self.has_opaque |= snapshot.is_opaque
        size = len(repr(snapshot.tree)) // _CHARACTERS_PER_UNIT
        return _CALL + size + _REPEATED_CALL * len(snapshot.history or ())

    def _payload(self, crdt: int) -> int:
        return self.number(self._data_type.payload(self.values[crdt]))

    def _merged(self, crdt: int, other: int) -> int:
        return self.applied(crdt, self.payload(other))

    def _applied(self, crdt: int, payload: int) -> int:
        if (known := self._pure.get((crdt, payload))) is not None:
            return known
        seconds = self._data_type.definition.operations
        after = self._data_type.receive(self._charged(crdt), self.values[payload], seconds)
        return self.number(after)

    def _difference(self, one: int, other: int) -> tuple[str, str] | None:
        self.work += _EQUATION
        return self._data_type.difference(self.values[one], self.values[other])

    def _disagrees(self, one: int, other: int) -> bool:
        self.difference(one, other)  # It counts the work.
        return self._data_type.disagreement(self.values[one], self.values[other]) is not None

    def _received(self, replica: int, crdt: int, payload: int, seconds: int) -> Sequence[int]:
        """Return each object that a delivery can leave at `replica`."""
        if (known := self._pure.get((crdt, payload))) is not None:
            return [known]

        def receive(pick: Pick) -> int:
            after = self._data_type.receive(self._charged(crdt), self.values[payload], seconds)
            return self.number(after)

        results = self._outcomes(replica, receive)
        if len(results) == 1 and not self._of_call:
            self._pure[crdt, payload] = results[0]
        return results

    def _updated(self, replica: int, crdt: int, seconds: int) -> list[tuple[int, Updated]]:
        """Return each update that `replica` can make, with the index of its function."""

        def update(index: int, pick: Pick) -> Updated | None:
            return self._data_type.update(self._charged(crdt), index, seconds, pick)

        return [
            (index, result)
            for index in range(len(self._data_type.definition.updates))
            for result in self._outcomes(replica, partial(update, index))
            if result is not None
        ]

    def _outcomes(self, replica: int, call: Callable[[Pick], _T]) -> list[_T]:
        """Return the result of `call` at `replica` for all its choices and small random draws."""
        self._of_call.clear()
        results = []
        for outcome in outcomes(partial(_call_at, self._hosts[replica], call)):
            if isinstance(outcome, BaseException):
                raise outcome
            results.append(outcome)
        self._assumed |= self._of_call
        return results


def _call_at(host: ReplicaHost, call: Callable[[Pick], _T], pick: Pick) -> _T:
    host.pick = pick
    return call(pick)


class Closure:
    """The search for a proof of `laws`, which goes on in steps.

    Attributes:
        laws: Those that are not suspected yet. The caller removes the ones that it has decided.
        suspected: The laws that have failed in some combination of states.
        is_complete: Whether every history has been checked.
        updates_covered: The most updates for which that is so.
        effective: The indexes of the update functions that have changed a replica.
        deliveries: The number of deliveries that were tried.
    """

    def __init__(self, data_type: DataType, laws: Iterable[Law], assumed: set[str]) -> None:
        self.laws, self.suspected = set(laws), set[Law]()
        self.is_complete, self.updates_covered = False, 0
        self.effective, self.deliveries = set[int](), 0
        self._data_type, self._definition = data_type, data_type.definition
        self._crdt = _Numbered(data_type, assumed)
        self._names = [str(each) for each in self._definition.ids]
        self._states: set[tuple[int, _Local]] = set()
        self._checked: set[tuple[Law, tuple[int, ...]]] = set()
        self._steps = self._search()

    @property
    def work(self) -> int:
        """The work so far, in nominal microseconds."""
        return self._crdt.work + _DELIVERY * self.deliveries + _EQUATION * len(self._checked)

    @property
    def states(self) -> int:
        """The number of distinct states of single replicas."""
        return len(self._states)

    @property
    def merges_opaque(self) -> bool:
        """Whether each merge gives a new state, which is rebuilt from all the merges before it."""
        return self._definition.is_state_based and self._crdt.has_opaque

    def step(self) -> None:
        """Do a little more work. If the user's code raises, all laws are suspected."""
        try:
            for _ in islice(self._steps, _PARTS_PER_STEP):
                pass
        except exception_or_panic():
            # The state may be unreachable. If not, the other search reports this.
            self.suspected |= self.laws
            self.laws.clear()

    def _suspect(self, law: Law) -> None:
        self.laws.discard(law)
        self.suspected.add(law)

    def _search(self) -> Iterator[None]:
        """Check the histories in the order of their lengths."""
        new = (self._data_type.new(each) for each in self._definition.ids)
        starts = tuple(_Local(self._crdt.number(each)) for each in new)
        histories: Collection[_History] = [_History(starts, frozenset())]
        for length in range(self._definition.operations + 1):
            longer: dict[_History, None] = {}
            for history in histories:
                states, messages = (
                    [{start: None} for start in history.starts],
                    sorted(history.messages),
                )
                yield from self._close(states, messages, length)
                yield from self._check(states, messages)
                if length < self._definition.operations:
                    longer |= dict.fromkeys(self._successors(history, states, messages))
            histories, self.updates_covered = longer, length
        self.is_complete = True

    # -- deliveries and updates --------------------------------------------------------------------

    def _close(
        self, states: list[dict[_Local, None]], messages: list[_Message], updates: int
    ) -> Iterator[None]:
        """Add to `states` and `messages` whatever deliveries can lead to, after so many `updates`.

        Each round adds one delivery. An execution has only so many that change a replica, and
        without that limit a clock that ticks at each merge would grow forever.
        """
        # For each state of a replica, the number of messages that it has been given.
        given: dict[tuple[int, _Local], int] = {}
        known = set(messages)
        for _ in range((len(states) - 1) * updates + self._definition.repeats):
            count = len(messages)
            for replica, local in [(at, local) for at, own in enumerate(states) for local in own]:
                waiting = messages[given.get((replica, local), 0) : count]
                given[replica, local] = count
                for after in self._after_deliveries(replica, local, waiting):
                    states[replica][after] = None
                    if self._definition.is_state_based and after.seen != local.seen:
                        sent = _Message(replica, self._crdt.payload(after.crdt), after.seen)
                        if sent not in known:
                            known.add(sent)
                            messages.append(sent)
                yield
            if len(messages) == count and len(given) == sum(map(len, states)):
                break
        self._states.update((at, local) for at, own in enumerate(states) for local in own)

    def _after_deliveries(
        self, replica: int, local: _Local, messages: list[_Message]
    ) -> Iterator[_Local]:
        """Yield the states in which one of `messages` leaves `replica`, other than `local`."""
        definition, received = self._definition, self._crdt.received
        crdt, seen, repeats = local
        for sender, payload, updates, after in messages:
            now_seen = seen | updates
            is_repeated = now_seen == seen
            if sender == replica or after & ~seen:
                continue
            if is_repeated and definition.delivery != "at_least_once":
                continue
            self.deliveries += 1
            for result in received(replica, crdt, payload, now_seen.bit_count()):
                if not is_repeated:
                    yield _Local(result, now_seen, repeats)
                elif result != crdt and repeats < definition.repeats:
                    yield _Local(result, seen, repeats + 1)

    def _successors(
        self, history: _History, states: list[dict[_Local, None]], messages: list[_Message]
    ) -> Iterator[_History]:
        """Yield `history` with each further update. `states` and `messages` are its closure."""
        for replica, own in enumerate(states):
            sent = [each for each in messages if each.sender == replica]
            for local in own:
                # A state with other updates than these is not an earlier one of this replica.
                earlier = history.messages.union(e for e in sent if not e.updates & ~local.seen)
                seconds = local.seen.bit_count() + 1
                for index, updated in self._crdt.updated(replica, local.crdt, seconds):
                    self._check_update(replica, local, index, updated)
                    after, message = self._after_update(replica, local, updated)
                    starts = (*history.starts[:replica], after, *history.starts[replica + 1 :])
                    yield _History(starts, earlier | {message})

    def _after_update(
        self, replica: int, local: _Local, updated: Updated
    ) -> tuple[_Local, _Message]:
        """Return the state of `replica` after it was `updated`, and the message that it sends."""
        operations = self._definition.operations
        first_bit = 1 << (replica * operations)
        own_updates = local.seen & ((first_bit << operations) - first_bit)
        bit = own_updates + first_bit
        after = _Local(self._crdt.number(updated.replica), local.seen | bit, local.repeats)
        if updated.operation is None:
            return after, _Message(replica, self._crdt.payload(after.crdt), after.seen)
        required = {"causal": local.seen, "fifo": own_updates}.get(self._definition.delivery, 0)
        return after, _Message(replica, self._crdt.number(updated.operation), bit, required)

    # -- laws --------------------------------------------------------------------------------------

    def _check_update(self, replica: int, local: _Local, index: int, updated: Updated) -> None:
        crdt = self._crdt
        if index not in self.effective:
            before = crdt.values[local.crdt]
            if self._data_type.has_changed(before, updated.replica):
                self.effective.add(index)
        if Law.INFLATIONARY in self.laws:
            after = crdt.number(updated.replica)
            if equations.inflation(crdt, self._names[replica], local.crdt, after):
                self._suspect(Law.INFLATIONARY)

    def _check(self, states: list[dict[_Local, None]], messages: list[_Message]) -> Iterator[None]:
        """Check the laws on all combinations of `states`."""
        self._check_agreement(states)
        if Law.OPERATIONS_COMMUTE in self.laws:
            self._check_commutation(states, messages)
        objects = [[*dict.fromkeys(local.crdt for local in own)] for own in states]
        for law, equation, size in _MERGE_LAWS:
            for replicas in combinations(range(len(states)), min(size, len(states))):
                names = [self._names[each] for each in replicas]
                first, *others = (objects[each] for each in replicas)
                for crdt in first:
                    yield from self._check_equation(law, equation, names, product([crdt], *others))
                    yield

    def _check_equation(
        self,
        law: Law,
        equation: Callable[..., str | None],
        names: list[str],
        groups: Iterable[tuple[int, ...]],
    ) -> Iterator[None]:
        began = self._crdt.work
        for group in groups:
            if law not in self.laws:
                return
            if (law, group) not in self._checked:
                self._checked.add((law, group))
                if equation(self._crdt, dict(zip(names, group, strict=True))):
                    self._suspect(law)
                if self._crdt.work - began > _PART_WORK:
                    began = self._crdt.work
                    yield

    def _check_agreement(self, states: list[dict[_Local, None]]) -> None:
        """Compare the states of different replicas that have seen the same updates."""
        by_seen: dict[int, dict[int, list[int]]] = {}
        for replica, own in enumerate(states):
            for local in own:
                by_seen.setdefault(local.seen, {}).setdefault(replica, []).append(local.crdt)
        for objects in by_seen.values():
            laws = {Law.CONSISTENCY}
            if len(objects) == len(states):
                laws.add(Law.CONVERGES)
            pairs = (pair for two in combinations(objects.values(), 2) for pair in product(*two))
            if laws & self.laws and any(self._crdt.disagrees(*pair) for pair in pairs):
                for law in laws & self.laws:
                    self._suspect(law)

    def _check_commutation(
        self, states: list[dict[_Local, None]], messages: list[_Message]
    ) -> None:
        for name, own in zip(self._names, states, strict=True):
            for crdt, seen, _ in own:
                ready = [e.payload for e in messages if e.updates & ~seen and not e.after & ~seen]
                if equations.commutation(self._crdt, name, crdt, ready):
                    self._suspect(Law.OPERATIONS_COMMUTE)
                    return
