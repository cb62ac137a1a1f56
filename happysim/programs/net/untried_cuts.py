"""Decides which segments a program may get in two parts, if the user has left out `cuts`."""

from __future__ import annotations

from happysim.model.note import assumption
from happysim.model.program_form import CUTS, Untried
from happysim.programs.config import ProgramConfig
from happysim.programs.packets import End, Port


def cuts_at(config: ProgramConfig, end: End, tls_ports: frozenset[tuple[str, Port]]) -> int:
    """Return the budget of cuts for a segment to `end`, and note if a second search has more.

    By default no segment is split on one of the `tls_ports`, because a real record arrives
    whole, and an emulated one is plain text. Neither is the reply of a real server, which only its
    driver reads.
    """
    if CUTS not in config.left_out:
        return config.cuts
    if (end.server, end.port) in tls_ports or end.server in config.servers:
        return 0
    if not config.cuts:
        text = f"no segment of a stream to program {config.name} was split"
        config.notes.assumptions.add(assumption(text, "no partial reads", detail=Untried(CUTS)))
    return config.cuts
