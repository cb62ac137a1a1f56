"""Notes the user's calls of `hash` on text, whose result differs between real processes.

A check sees only one value, so such a program has no proof.
"""

from __future__ import annotations

from types import FrameType

from happysim.model.note import FEWER_ORDERS, sampled
from happysim.model.program_form import SET_ORDERS
from happysim.programs.config import ProgramConfig
from happysim.programs.frames import is_aside, place
from happysim.sandbox.ownership import Owner


def observe(config: ProgramConfig, caller: FrameType) -> None:
    """Note it if `caller`, which has hashed text, is the user's code."""
    is_of_user = config.ownership.of_frame(caller) is Owner.USER
    if is_of_user and SET_ORDERS in config.left_out and not is_aside():
        text = f"`hash` of a string had one value, but differs between processes ({place(caller)})"
        config.notes.gaps.add(sampled(text, "one hash of strings", detail=FEWER_ORDERS))
