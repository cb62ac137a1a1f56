"""Learns, pass by pass, in which local states of a process a message is dead.

`dead_messages.py` has the method and its argument. Sets of messages are bit masks here.
"""

from __future__ import annotations

import copy
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping

from happysim.kernel.bits import bits


class MessageLiveness:
    """One process's local steps seen so far, and the messages that are live in each local state.

    `has_effect` takes a local state and a message, and returns whether its delivery does anything.
    """

    def __init__(self, has_effect: Callable[[int, int], bool]) -> None:
        self._has_effect = has_effect
        # How often it has called that.
        self.questions = 0
        # The local states whose steps were taken, with their successors.
        self._successors: dict[int, set[int]] = {}
        # By local state: the messages that were tried, and those of them that have an effect.
        self._tried: defaultdict[int, int] = defaultdict(int)
        self._effective: defaultdict[int, int] = defaultdict(int)
        # Likewise: those with an effect there or later, as known in this pass and by now.
        self._live: Mapping[int, int] = {}
        self._learned: Mapping[int, int] = {}
        self._dropped: defaultdict[int, int] = defaultdict(int)

    @property
    def size(self) -> int:
        """The number of local states and steps, in proportion to which `learn` takes time."""
        return sum(1 + len(each) for each in self._successors.values())

    @property
    def states(self) -> int:
        """The number of local states that the search has continued from."""
        return len(self._successors)

    def fork(self) -> MessageLiveness:
        """Return a copy for another search. They share only the results of `has_effect`."""
        other = copy.copy(self)
        other._successors = {state: set(after) for state, after in self._successors.items()}
        other._dropped = defaultdict(int)
        return other

    def begin(self) -> None:
        """Start a pass of the search, which has dropped nothing yet."""
        self.publish()
        self._dropped.clear()

    def publish(self) -> None:
        """Let `is_live` use what `learn` has found. Otherwise its answers stay the same."""
        self._live = self._learned

    def note(self, state: int, after: Iterable[int] = ()) -> None:
        """Record that the search continues from the local `state`, with steps to those `after`."""
        self._successors.setdefault(state, set()).update(after)

    def note_all(self, other: MessageLiveness) -> None:
        """Record all steps that `other` has seen."""
        for state, after in other._successors.items():
            self.note(state, after)

    def is_live(self, state: int, message: int) -> bool:
        """Return whether `message` has an effect in `state`, or is known to have one after it."""
        mask = 1 << message
        return bool(self._live.get(state, 0) & mask or self._effective_among(state, mask))

    def drop(self, state: int, message: int) -> None:
        """Record that the search has left `message` out while this process was in `state`."""
        self._dropped[state] |= 1 << message

    def open_questions(self) -> dict[int, int]:
        """Return by local state the messages that `learn` must try there.

        They may be as many as the states times the messages, and so far outnumber the search's own.
        """
        later = _spread(self._dropped, self._successors)
        return {e: mask & ~self._tried[e] for e, mask in later.items() if e in self._successors}

    def ask_open_questions(self) -> Iterator[None]:
        """Try the messages of `open_questions`, and yield after each."""
        for state, mask in self.open_questions().items():
            for message in bits(mask):
                self._effective_among(state, 1 << message)
                yield

    def learn(self) -> bool:
        """Return whether, by the steps seen so far, no dropped message could have had an effect.

        Any that could is live from the next pass on. A local state that the search never continued
        from is irrelevant.
        """
        successors = self._successors
        for state, mask in self.open_questions().items():
            self._effective_among(state, mask)
        predecessors: defaultdict[int, list[int]] = defaultdict(list)
        for state, after in successors.items():
            for each in after:
                predecessors[each].append(state)
        self._learned = _spread({e: self._effective[e] for e in successors}, predecessors)
        return not any(mask & self._learned.get(e, 0) for e, mask in self._dropped.items())

    def _effective_among(self, state: int, mask: int) -> int:
        for message in bits(mask & ~self._tried[state]):
            self.questions += 1
            if self._has_effect(state, message):
                self._effective[state] |= 1 << message
            self._tried[state] |= 1 << message
        return mask & self._effective[state]


def _spread(first: Mapping[int, int], edges: Mapping[int, Iterable[int]]) -> dict[int, int]:
    """Return for each vertex the union of the masks `first` of all vertices that lead to it."""
    masks = dict(sorted(first.items()))
    waiting, is_waiting = deque(masks), set(masks)
    while waiting:
        vertex = waiting.popleft()
        is_waiting.remove(vertex)
        for other in edges.get(vertex, ()):
            if masks[vertex] & ~masks.get(other, 0):
                masks[other] = masks.get(other, 0) | masks[vertex]
                if other not in is_waiting:
                    is_waiting.add(other)
                    waiting.append(other)
    return dict(sorted(masks.items()))
