"""Deterministic simulation: the same nodes as in a search, run in virtual time.

`runtime/` runs nodes and messages, `faults/` and `nemesis` inject faults, and `simulation` is one
run. `replay/` repeats a recorded run. `simulated_strategy` and `swarm` check properties over many
runs.
"""
