"""Compiles an `async def` method to a plain function that can start at any await.

Read `routines.py` first. `intrinsics.py` and `aliases.py` are used while the compiled code runs.
"""
