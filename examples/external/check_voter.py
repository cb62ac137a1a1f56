"""Checks three processes of `voter.py`: `happysim check check_voter.py`."""

import sys
from pathlib import Path

from happysim import External, Faults, World, always, external

COMMAND = [sys.executable, str(Path(__file__).with_name("voter.py"))]


def election() -> World:
    return World.of(*(external(name, COMMAND) for name in "abc"), faults=Faults(crashes=1))


@always(election)
def one_leader(world: World) -> bool:
    return len([node for node in world.nodes(External) if node.view.get("leads")]) <= 1
