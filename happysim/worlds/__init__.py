"""Worlds (global states) and their transitions. Start with `world.py`, which defines a step.

`tables/` numbers states and caches transitions. `client_history/` holds the clients' operations,
`symmetry/` the symmetry reduction, and `views/` the objects that properties read.
"""
