"""Records that a search could have split a segment, so that a second search tries that."""

from __future__ import annotations

from happysim.model.note import assumption
from happysim.model.program_form import CUTS, Untried
from happysim.programs.config import ProgramConfig
from happysim.programs.packets import End


def note_untried_cut(config: ProgramConfig, end: End) -> None:
    """Note that the program of `config` gets a whole segment at `end`, if it has no `cuts` yet.

    The reply of a real server does not count, because only its driver reads that.
    """
    if not config.cuts and CUTS in config.left_out and end.server not in config.servers:
        text = f"no segment of a stream to program {config.name} was split"
        config.notes.assumptions.add(assumption(text, "no partial reads", detail=Untried(CUTS)))
