"""The states in which a node sent something, during a handler that a crash then cut short.

Others may act on what it sent, so these states belong to the node's past (`Past`), although the
crash has undone them. Searches and simulations both use this module, each with its own copies.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze, freeze_attributes, thaw
from happysim.model.answers import reply_in
from happysim.model.crash_point import RETURN
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.script import Operation

# `RECORD` is an entry in the clients' history or a forged message. `STOP` is a sync, or the end of
# the handler.
SEND, RECORD, STOP = range(3)
# One of those; a copy of the node's fields at that moment, or None if they cannot be copied; and
# the message of a `SEND`.
Moment = tuple[int, Any, Any]


class Announced(NamedTuple):
    """A node's fields and message at each effect that survived its crash, and its `last` fields.

    `is_unsynced` is true if it stopped at a sync, and the effect before that sync survived.
    """

    states: list[tuple[Any, Any]]
    last: Any
    is_unsynced: bool


def announced(
    moments: Sequence[Moment], sync: int, surviving: Collection[int] | None = None
) -> Announced | None:
    """Return what a handler had announced when it crashed at `sync`, or None if nothing.

    `moments` cover the whole handler, and `sync` is as in a `CrashPoint`. `surviving` has the
    indexes of the sends that left, by default all.
    """
    stop = [at for at, (sort, _, _) in enumerate(moments) if sort == STOP][sync - 1]
    states, sends, has_left = [], count(), False
    for sort, fields, message in moments[:stop]:
        is_lost = sort == SEND and surviving is not None and next(sends) not in surviving
        has_left = sort != STOP and not is_lost
        if has_left and fields is not None:
            states.append((fields, message))
    last = moments[stop][1]
    is_unsynced = has_left and sync != RETURN
    return Announced(states, last, is_unsynced) if states and last is not None else None


def carries(message: Frozen, before: Frozen, after: Frozen) -> bool:
    """Return whether `message` announces a field's change from `before` to `after`.

    It does if the field has gained numbers or texts, and the message contains all of them. So
    `send(Decided(value)); self.decided = value` is an announcement, like the reverse order.
    Only the user's data counts, and not what identifies a call.
    """
    gained = Counter(_atoms(after)) - Counter(_atoms(before))
    return bool(gained) and gained.keys() <= {*_atoms(_payload(message))}


def _payload(message: Frozen) -> Frozen:
    reply = reply_in(message)
    if reply is None:
        return message
    value = reply.value
    if isinstance(value, BaseException):
        return freeze((*value.args, *vars(value).values()))
    return freeze(value)


def _atoms(frozen: Any) -> Iterator[int | str | bytes]:
    if type(frozen) is tuple and isinstance(frozen[0], type) and issubclass(frozen[0], Operation):
        yield from _atoms(freeze(thaw(frozen).client))
    elif type(frozen) is tuple:
        for each in frozen:
            yield from _atoms(each)
    elif type(frozen) is not bool and isinstance(frozen, int | str | bytes):
        yield frozen


class MomentLog:
    """Collects the `moments` of one handler call in a search."""

    def __init__(self) -> None:
        self.moments: list[Moment] = []

    def hosts_of(self, node: Node) -> Callable[..., Host]:
        """Return a replacement for `Host` that logs the moments of `node`."""
        self._node = node
        return partial(_LoggingHost, self)

    def note(self, sort: int, message: Frozen = None) -> None:
        """Log a `SEND`, a `RECORD` or a `STOP`, with the node's frozen fields."""
        values, names = vars(self._node), self._node.happysim_fields
        is_whole = all(name in values for name in names)
        fields = freeze_attributes(values, names) if is_whole else None
        self.moments.append((sort, fields, message))


class _LoggingHost(Host):
    """Watches the attributes in which `Host` collects effects, so that it sees every kind."""

    __slots__ = ("_log",)

    def __init__(self, log: MomentLog, *arguments: Any) -> None:
        self._log = log
        super().__init__(*arguments)
        self._sends = _Sends(log)

    def __setattr__(self, name: str, value: Any) -> None:
        if name in ("_events", "_forged") and value:
            self._log.note(RECORD)
        super().__setattr__(name, value)

    def sync(self) -> None:
        super().sync()
        self._log.note(STOP)


class _Sends(list[Any]):
    def __init__(self, log: MomentLog) -> None:
        self._log = log

    def append(self, sent: Any) -> None:
        self._log.note(SEND, sent[1])
        super().append(sent)
