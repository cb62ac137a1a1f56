"""The base class of the CRDTs: replica ids, states, merging, deltas, freezing and JSON.

**Source**: Shapiro et al. 2011, section 2 (state-based objects); for deltas, Almeida, Shoker,
Baquero, *Delta state replicated data types*, JPDC 2018. States form a join semilattice: an update
only ever moves a state up, and merging takes the least upper bound. Replicas that have received the
same updates, in any order and any number of times, are equal.

**Assumes**: each replica id has one writer, which never forgets its writes.

**Deviates**: a merge that could only result from two writers with one id raises an error, whereas
the paper merges any two states.

Two writers with one id, or a writer that restarts empty under its old id, reuse the numbers that
identify updates, so updates are lost. This cannot be detected in general, although `ORSet`,
`MVRegister` and `LWWRegister` reject the merges that reveal it. A node therefore

- creates every replica under its own name. For one that it first learns of by gossip, it calls
  `from_state(self.name, state)`. A copy of the sender's replica would count under the sender's id,
  and lose increments;
- keeps replicas in durable fields, or takes a new id after a crash.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from reprlib import repr as short
from typing import Any, ClassVar, Self, TypeAlias

from happysim.protocols.crdt.codec import to_lists, to_tuples

State: TypeAlias = tuple[Any, ...]


class Replica(ABC):
    """A replica of a state-based CRDT. It is mutable, unhashable, and compared by id and state.

    As a field of a node, it is saved and restored through `__freeze__` and the classmethod
    `__thaw__`, which any mutable value may define. A subclass that adds fields must extend both.
    """

    KIND: ClassVar[str]  # first item of every state, so that a counter is not merged into a set
    PARTS: ClassVar[tuple[str, ...]]  # names of the items after it

    def __init__(self, replica: str) -> None:
        if type(replica) is not str:
            raise TypeError(
                f"a replica id must be a str, such as the name of its node, not {short(replica)}"
            )
        if not replica:
            raise ValueError("a replica id must not be empty; use the name of its node")
        self._replica = replica

    @property
    def replica(self) -> str:
        """The id under which this replica writes. It never changes."""
        return self._replica

    @property
    @abstractmethod
    def value(self) -> Any:
        """The value that a reader sees."""

    @abstractmethod
    def _parts(self) -> State:
        """Return the fields of `state()` after its type name, immutable and in canonical order."""

    @abstractmethod
    def _load(self, parts: State) -> None:
        """Set the contents from the state fields `parts`, or raise `ValueError` if malformed."""

    @abstractmethod
    def _join(self, other: Self) -> None:
        """Merge `other` into this replica, which stays unchanged if this raises."""

    @abstractmethod
    def _leq(self, other: Self) -> bool:
        """Return whether `other` has every update that this replica has."""

    def state(self) -> State:
        """Return the contents without the replica id, as an immutable value to send.

        It consists only of str, int, bool and tuples. Equal contents give equal states, whatever
        the order of events, and values of different types give different ones.
        """
        return (self.KIND, *self._parts())

    @classmethod
    def from_state(cls, replica: str, state: State) -> Self:
        """Return a replica that has the id `replica` and starts from `state`.

        Raises:
            TypeError: If `state` is not a state of this type.
            ValueError: If it is malformed.
        """
        shape = f"({cls.KIND!r}, {', '.join(cls.PARTS)})"
        if not isinstance(state, tuple) or state[:1] != (cls.KIND,):
            raise TypeError(
                f"expected a state of a {cls.KIND}, {shape} as returned by state(),"
                f" not {short(state)}"
            )
        if len(state) != 1 + len(cls.PARTS):
            raise ValueError(f"a {cls.KIND} state must be {shape}, not {short(state)}")
        made = cls(replica)
        made._load(state[1:])
        if made.state() != state:
            raise ValueError(
                f"{short(state)} is not a {cls.KIND} state in canonical form (sorted, without"
                " duplicates); pass what state() returned"
            )
        return made

    def merge(self, other: Self | State) -> None:
        """Merge every update of `other`, which is a replica of this type or its state.

        Raises:
            TypeError: If `other` is neither.
            ValueError: If it is malformed, or reveals two writers with one replica id. This replica
                is then unchanged.
        """
        self._join(self._peer(other, "merge"))

    def leq(self, other: Self | State) -> bool:
        """Return whether merging this replica into `other` would leave `other` unchanged.

        Raises:
            TypeError: If `other` is neither a replica of this type nor its state.
            ValueError: If it is malformed.
        """
        return self._leq(self._peer(other, "leq"))

    def _peer(self, other: object, method: str) -> Self:
        if type(other) is type(self):
            return other  # No copy or validation is needed, because it is only read.
        state = other.state() if isinstance(other, Replica) else other
        if not isinstance(state, tuple) or state[:1] != (self.KIND,):
            raise TypeError(
                f"{self.KIND}.{method} takes a {self.KIND} or what its state() returned,"
                f" not {short(other)}"
            )
        return self.from_state(self._replica, state)

    # -- deltas ----------------------------------------------------------------------------------

    def delta_since(self, before: Self | State) -> State:
        """Return the updates that `before` lacks, as an immutable value for `merge_delta`.

        `before` is an earlier state of this replica, or the state of the receiver. Mutators whose
        names end in `_delta` return the delta of one change.

        Raises:
            TypeError: If `before` is neither a replica of this type nor its state.
            ValueError: If it is malformed.
        """
        return (f"{self.KIND}Delta", *self._delta(self._peer(before, "delta_since")))

    def merge_delta(self, delta: State) -> bool:
        """Merge `delta`. Return False, and change nothing, if it arrived too early.

        Deltas may be merged repeatedly and in any order, except that `ORSet` and `MVRegister` first
        need the same writer's earlier deltas, or a state that includes them.

        Raises:
            TypeError: If `delta` is not a delta of this type.
            ValueError: If it is malformed, or reveals two writers with one replica id.
        """
        if not isinstance(delta, tuple) or delta[:1] != (f"{self.KIND}Delta",):
            raise TypeError(
                f"{self.KIND}.merge_delta takes what delta_since() of a {self.KIND} or a mutator"
                f" named ..._delta returned, not {short(delta)}"
            )
        if len(delta) != len(self._delta(self)) + 1:
            raise ValueError(f"{short(delta)} has too many or too few parts for a delta")
        return self._join_delta(delta[1:])

    def _changed_by(self, change: Callable[[], object]) -> State:
        """Call `change`, which mutates this replica, and return the delta of that mutation."""
        before = self.state()
        change()
        return self.delta_since(before)

    def _delta(self, before: Self) -> State:
        """Return the delta since `before`, without its type name; by default the whole state."""
        return self._parts()

    def _join_delta(self, parts: State) -> bool:
        """Merge a delta's fields, `parts`. Return False, changing nothing, if it is too early.

        By default a delta is a whole state, and is never too early.
        """
        self._join(self.from_state(self._replica, (self.KIND, *parts)))
        return True

    def copy(self) -> Self:
        """Return an equal replica. Only one of the two may continue to write."""
        return self.__thaw__(self.__freeze__())

    def to_dict(self) -> dict[str, Any]:
        """Return the replica as JSON data. The types of its values survive the round trip."""
        return {"replica": self._replica, "state": to_lists(self.state())}

    @classmethod
    def from_dict(cls, data: dict[str, Any]) -> Self:
        """Return the replica that `to_dict` turned into `data`.

        Raises:
            TypeError: If `data` is not a dict, or holds a state of another type.
            ValueError: If it is malformed.
        """
        if not isinstance(data, dict):
            raise TypeError(f"{cls.KIND}.from_dict takes what to_dict() returned, not {data!r}")
        if data.keys() != {"replica", "state"}:
            raise ValueError(
                f"{cls.KIND}.from_dict takes the keys 'replica' and 'state', not {list(data)}"
            )
        return cls.from_state(data["replica"], to_tuples(data["state"]))

    def __freeze__(self) -> State:
        """Return the replica as nested tuples of str, int and bool, equal for equal replicas."""
        return (self._replica, self.state())

    @classmethod
    def __thaw__(cls, frozen: State) -> Self:
        """Return a new replica equal to the one that `frozen` was made from."""
        replica, state = frozen
        made = cls(replica)
        made._load(state[1:])  # It came from a replica, so it is canonical.
        return made

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return vars(self) == vars(other)

    __hash__ = None  # type: ignore[assignment]  # mutable, like list and set

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._replica!r}, value={self.value!r})"
