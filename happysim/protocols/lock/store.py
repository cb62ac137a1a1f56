"""A store that checks fencing tokens, and so rejects writers whose lease has been superseded.

**Source**: Burrows, *The Chubby lock service for loosely-coupled distributed systems*, OSDI 2006,
section 2.4 (the sequencer); Kleppmann, *How to do distributed locking*, 2016 (the fencing token).

**Assumes**: the store syncs what it has written before it answers. Tokens come from one lock, or
from one counter.

**Deviates**: a token is only the number of a sequencer, without the lock's name and mode. The store
compares it with the highest that it has seen, which is the second method in section 2.4.
"""

from __future__ import annotations

from typing import Any

from happysim.model.commands import Rejected, attempt
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.protocols.lock.messages import FencedWrite, WriteAccepted, WriteRefused


class FencedStore(Node):
    """A register that rejects a `FencedWrite` whose token is lower than one it has seen.

    Tokens order grants, not the writes within one grant. A client that writes several times under
    one token must wait for each response, and tolerate late duplicates.

    Attributes:
        token: The highest token seen.
        value: The stored value.
    """

    token: int = durable(0)  # the highest seen
    value: Any = durable(None)

    @on(FencedWrite)
    def write(self, host: Host, sender: str, request: FencedWrite) -> None:
        is_stale = attempt(self._is_stale, request.token)
        if isinstance(is_stale, Rejected):
            host.reply(is_stale)
            return
        if is_stale:
            host.reply(WriteRefused(request.token, self.token))
            return
        self.token, self.value = request.token, request.value
        host.sync()
        host.reply(WriteAccepted(request.token))

    def _is_stale(self, token: int) -> bool:
        return token < self.token
