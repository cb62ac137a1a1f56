"""Values: canonical, hashable forms of user data, and their text.

`freeze` handles plain data and `snapshots/` any object. `describe` gives the text that traces hold,
`stable_set` a deterministic set order, and `prng` the seeded random numbers.
"""
