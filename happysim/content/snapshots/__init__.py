"""Snapshots: a comparable, restorable copy of any object, for adopted objects and monitors.

Unlike `freeze`, a snapshot handles instances of any class, cycles, shared parts, bound methods and
closures. `snapshot.py` is the interface, and `tree.py` describes the representation.
"""
