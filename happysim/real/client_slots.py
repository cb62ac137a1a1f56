"""Generates names for unnamed clients. `model/client_names.py` explains their format."""

from __future__ import annotations

import os
import time

from happysim.model.client_names import GeneratedName, generated_name
from happysim.real.real_host import SYSTEM_RANDOM

# The last name used in each free slot, shared by all `spawn` blocks of this process.
_FREE: list[GeneratedName] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_FREE.clear)


def new_name() -> str:
    """Return a name that no client has had. Pass it to `release` once its client has ended."""
    try:
        slot, last = _FREE.pop()
    except IndexError:
        slot, last = f"{SYSTEM_RANDOM.getrandbits(64):016x}", 0
    return str(GeneratedName(slot, max(time.time_ns() // 1000, last + 1)))  # noqa: TID251


def release(name: str) -> None:
    """Mark the client `name`, from `new_name`, as ended, so that a later name reuses its prefix.

    A server that sees the later name can then drop this client's session.
    """
    parts = generated_name(name)
    assert parts is not None
    _FREE.append(parts)
