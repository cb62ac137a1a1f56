"""Walks over a program's objects.

`fingerprint` hashes a state. `reachable` finds the mutable objects that existed before the program
started; `places` and `patches` save and restore them.
"""
