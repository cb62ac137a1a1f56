"""Numbers the messages in flight: one number for each sender, receiver and value."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from happysim.content.codec import field_names
from happysim.content.freeze import Frozen
from happysim.content.snapshots.snapshot import are_equal_but_for_copying, snapshots_in
from happysim.errors import ProtocolError
from happysim.model.network import Stamp
from happysim.model.note import MAY_ACCUSE, Note, doubt, unexplored
from happysim.model.script import Operation
from happysim.model.tcp.connections import FIRST
from happysim.model.tcp.notices import queue_number
from happysim.model.tcp.text import on_connection
from happysim.worlds.state_texts import message_text
from happysim.worlds.tables.rows import NOWHERE, Envelope, Numbering

_new = tuple.__new__


def _same_requests(received: Sequence[Iterable[type]]) -> dict[tuple[int, Any], type]:
    """Map a receiver and a request to the first version of that request with the same fields.

    The versions of a remote method in an upgrade have classes of their own, but one text.
    """
    found = {}
    for target, messages in enumerate(received):
        firsts: dict[tuple[str, ...], type] = {}
        for message in messages:
            if hasattr(message, "happysim_is_request"):
                first = firsts.setdefault((message.__name__, *field_names(message)), message)
                if first is not message:
                    found[target, message] = first
    return found


def _merge_doubt(first: Frozen, second: Frozen, text: str) -> Note:
    """Return the doubt that two messages count as one, because a step has only their `text`.

    Raises `ProtocolError` if they differ in more than which of their parts are globals.
    """
    names: list[str] = []
    for held in filter(None, (snapshot.held for snapshot in snapshots_in((first, second)))):
        names += (original.name for original in held.originals)
        names += held.copied
    if not (names and are_equal_but_for_copying(first, second)):
        raise ProtocolError(
            f"two different messages are both written as {text}; give the two classes different "
            "names"
        )
    name = min(names)
    text = f"messages that differ only in the identity of an object in `{name}` counted as one"
    return doubt(
        unexplored(text, detail=MAY_ACCUSE),
        "give its class an __eq__, or each such object a global name",
        waiver=f"identity:{name}",
    )


class Envelopes(Numbering):
    """The numbering of all messages sent in the worlds of one `Tables`."""

    __slots__ = ("_by_text", "_messages", "_same_requests", "_sent", "_slots", "assumed", "rank")

    def __init__(self, slots: int = 0, received: Sequence[Iterable[type]] = ()) -> None:
        """Start without messages. On `tcp()`, `slots` is the number of processes.

        `received` has the classes of the messages to each process.
        """
        super().__init__()
        self._slots = slots
        self.assumed: set[Note] = set()
        self._same_requests = _same_requests(received)
        # The sort key of each envelope in an inbox: the key of its queue, and a text.
        self.rank: dict[int, tuple[int, str]] = {}
        # Maps a message, regardless of its route, to its number and its text.
        self._messages: dict[tuple[Frozen, Operation | None], tuple[int, str]] = {}
        # Maps (sender, receiver, message number) to the number of the envelope.
        self._sent: dict[tuple[int, int, int], int] = {}
        self._by_text: dict[tuple[int, int, str], int] = {}

    def sent(self, source: int, target: int, message: Frozen, operation: Operation | None) -> int:
        """Return the number for `message` on its way from process `source` to process `target`.

        `operation` is the client's call that it belongs to, if any. Raises `ProtocolError` if a
        message of another class has the same text.
        """
        if self._same_requests and type(message) is tuple:
            kind, *fields = message
            message = self._same_requests.get((target, kind), kind), *fields
        what, text = self._message(message, operation)
        known = self._sent.get((source, target, what))
        if known is None:
            envelope = _new(Envelope, (source, target, message, operation, text, None))
            number = self._by_text.get((source, target, text))
            if number is None:
                number = self.number(envelope)
                self.rank[number] = self._queue_key(source, message, FIRST), text
                self._by_text[source, target, text] = number
            elif self.values[number] != envelope:
                self.assumed.add(_merge_doubt(self.values[number].message, message, text))
            # Cache it last, so that a call that failed or was interrupted is repeated.
            known = self._sent[source, target, what] = number
        return known

    def stamped(self, number: int, stamp: Stamp) -> int:
        """Return the number for message `number` with a causal network's clock `stamp` added."""
        envelope: Envelope = self.values[number]._replace(stamp=stamp)
        made = self.number(envelope)
        self.rank[made] = envelope.source, f"{stamp.number:012} {stamp.sent} {envelope.text}"
        return made

    def on_connection(self, number: int, connection: int) -> int:
        """Return the number for message `number`, from `sent`, on that `connection` of `tcp()`."""
        if connection == FIRST:
            return number
        source, target, message, operation, text, _ = self.values[number]
        text = on_connection(text, connection)
        made = self._by_text.get((source, target, text))
        if made is None:
            made = self.number(Envelope(source, target, message, operation, text, connection))
            self.rank[made] = self._queue_key(source, message, connection), text
            self._by_text[source, target, text] = made
        return made

    def _queue_key(self, source: int, message: Frozen, connection: int) -> int:
        if not self._slots:
            return source
        return source + self._slots * queue_number(message, connection)

    def queue_of(self, number: int) -> tuple[int, int]:
        """Return the receiver of message `number`, and the key of its FIFO queue there.

        That key is the sender's index, except for the further queues of `tcp()`.
        """
        return self.values[number].target, self.rank[number][0]

    def imported(self, envelope: Envelope) -> int:
        """Return the number for `envelope`, which comes from other tables of the same nodes."""
        number = self.sent(envelope.source, envelope.target, envelope.message, envelope.operation)
        if isinstance(envelope.stamp, Stamp):
            return self.stamped(number, envelope.stamp)
        return self.on_connection(number, envelope.stamp or FIRST)

    def with_text(self, source: int, target: int, text: str) -> int:
        """Return the number of the message with `text` from process `source` to `target`.

        It is the one without a causal clock. Returns `NOWHERE` if none was sent.
        """
        return self._by_text.get((source, target, text), NOWHERE)

    def text(self, message: Frozen, operation: Operation | None) -> str:
        """Return the text of `message`, without its sender and receiver."""
        return self._message(message, operation)[1]

    def _message(self, message: Frozen, operation: Operation | None) -> tuple[int, str]:
        known = self._messages.get((message, operation))
        if known is None:
            text = message_text(message, operation)
            known = self._messages[message, operation] = len(self._messages), text
        return known
