"""The forms in which programs become nodes. `worlds/program_forms.py` converts between them."""

from __future__ import annotations

# For a search.
SEARCHED = "searched"
# For a search in which daemons go on after the other programs have ended.
ENDLESS = "endless"
# For a simulation.
TIMED = "in time"
# For a simulation in which only links delay the packets between programs; see `model/timing.py`.
ON_LINKS = "on links"
# Always all in a single node.
ONE_NODE = "one node"
# For the simulations in traces of earlier releases, which ordered equal events by their hashes.
BY_HASH = "in time, by hash"
