"""Traverses a program's objects, to hash its state and to keep its runs apart.

`fingerprint` hashes a state. `reachable` finds the mutable objects that existed before the program
started, and `places` and `patches` save and restore them.
"""
