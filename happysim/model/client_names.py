"""Generated client names, which show a server when it may forget a client's session.

A process runs its clients in *slots*, one after the other. A name holds the slot and the time at
which the client started. So a later client in a slot shows that the earlier ones have ended.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

_NAME = re.compile(r"client-([0-9a-f]{16})-([0-9]{1,20})")


class GeneratedName(NamedTuple):
    """The parts of a generated client name, `client-SLOT-STARTED`.

    The clients of one `slot` run one after the other. `started` is a client's start time in
    microseconds, and grows within a slot.
    """

    slot: str
    started: int

    def __str__(self) -> str:
        return f"client-{self.slot}-{self.started}"


def generated_name(client: str) -> GeneratedName | None:
    """Parse the generated name `client-SLOT-STARTED`. Return None if a user chose the name."""
    return _parsed(client) if client.startswith("client-") else None


@lru_cache(maxsize=4096)
def _parsed(client: str) -> GeneratedName | None:
    found = _NAME.fullmatch(client)
    return None if found is None else GeneratedName(found[1], int(found[2]))
