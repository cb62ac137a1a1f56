"""Numbers the messages in flight: one number for each sender, receiver and value."""

from __future__ import annotations

from happysim.content.freeze import Frozen
from happysim.errors import ProtocolError
from happysim.model.network import Stamp
from happysim.model.script import Operation
from happysim.worlds.state_texts import message_text
from happysim.worlds.tables.rows import NOWHERE, Envelope, Numbering

_new = tuple.__new__


class Envelopes(Numbering):
    """The numbering of all messages sent in the worlds of one `Tables`."""

    __slots__ = ("_by_text", "_messages", "_sent", "rank")

    def __init__(self) -> None:
        super().__init__()
        # The sort key of each envelope in an inbox.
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
        what, text = self._message(message, operation)
        known = self._sent.get((source, target, what))
        if known is None:
            number = self.number(_new(Envelope, (source, target, message, operation, text, None)))
            self.rank[number] = source, text
            if self._by_text.setdefault((source, target, text), number) != number:
                raise ProtocolError(
                    f"two different messages are both written as {text}; give the two classes "
                    "different names"
                )
            # Cache it last, so that a call that failed or was interrupted is repeated.
            known = self._sent[source, target, what] = number
        return known

    def stamped(self, number: int, stamp: Stamp) -> int:
        """Return the number for message `number` with a causal network's clock `stamp` added."""
        envelope: Envelope = self.values[number]._replace(stamp=stamp)
        made = self.number(envelope)
        self.rank[made] = envelope.source, f"{stamp.number:012} {stamp.sent} {envelope.text}"
        return made

    def imported(self, envelope: Envelope) -> int:
        """Return the number for `envelope`, which comes from other tables of the same nodes."""
        number = self.sent(envelope.source, envelope.target, envelope.message, envelope.operation)
        return number if envelope.stamp is None else self.stamped(number, envelope.stamp)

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
