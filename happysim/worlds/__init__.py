"""Worlds (global states) and their transitions. Start with `world.py`, which defines a step.

`tables` and `local_steps` number states and cache transitions. `history` holds the clients'
operations, `symmetry` the symmetry reduction, and `view` what properties read.
"""
