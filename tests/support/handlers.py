"""Helpers to call a node's handlers one at a time, without a world."""

from __future__ import annotations

from random import Random
from typing import Any
from unittest.mock import Mock

from happysim import Host

NAMES = ("n1", "n2", "n3")
SECOND = 10**9


def host_of(name: str = "n1", **settings: Any) -> Any:
    """Return a mock host that records its calls. Its peers are the rest of `NAMES`."""
    peers = tuple(each for each in NAMES if each != name)
    usual = {"now": 0, "peers": peers, "operation": None, "is_posted": False, "random": Random(1)}
    made = Mock(spec=Host, **(usual | settings))
    made.name = name
    return made


def sent(host: Any, kind: Any = object) -> list[tuple[str, Any]]:
    """Return (receiver, message) for each sent message of `kind`. A reply's receiver is ""."""
    found = []
    for method, arguments, keywords in host.mock_calls:
        if method == "send":
            found.append(arguments)
        elif method in ("reply", "broadcast"):
            found += [(to, arguments[0]) for to in keywords.get("to", [""])]
    return [each for each in found if isinstance(each[1], kind)]
