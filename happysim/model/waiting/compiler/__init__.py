"""Compiles an `async def` method to a plain function that can start at any await.

A coroutine cannot be copied or compared, but a label and the values of a few locals can.
`routines.py` runs these passes over the method's syntax tree, which `definitions.py` finds:

1. `language.py` rejects the syntax that the other passes do not know.
2. `misuses.py` makes what cannot work in a node, such as `asyncio.sleep`, raise an error.
3. `statements.py` and `expressions.py` make each await a statement of its own.
4. `functions.py` finds the local functions, which are made again instead of being saved.
5. `live_locals.py` finds the locals that each await must save.
6. `reentry.py` adds the code that leaves the function at an await, and enters it there again.

`emit.py` makes a function of the result. While that runs, it uses `intrinsics.py` and `loops.py`.
Between steps, `aliases.py` and `placeholders.py` keep its locals as plain data.
"""
