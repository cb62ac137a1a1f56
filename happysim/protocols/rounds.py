"""Rounds: time advances for a replicated service at the same log position on every server.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.3: servers agree on
the leader's time through the log, and expire sessions by it.

**Assumes**: nothing about clock synchronization. The leader's clock measures each round.

**Deviates**: the log records the ends of rounds instead of timestamps. After each round the leader
proposes the machine's command for ending it. A new leader starts a full round, even if its
predecessor was in the middle of one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.model.host import Host
from happysim.protocols.machine import Machine, is_service


def start_round(host: Host, machine: Machine) -> None:
    """Set the timer for the next `round_seconds`, if `machine` is a `Service`, which sees time."""
    if is_service(machine):
        host.set_timer("round", seconds=machine.round_seconds)


def command_at_end(machine: Machine, state: Any, proposed: Iterable[Any]) -> Any:
    """Return the command that tells the state machine that `round_seconds` have passed.

    Return None if it needs none in `state`, or if the command is already among the `proposed` ones.
    """
    command = machine.round_over(state) if is_service(machine) else None
    return None if command in proposed else command
