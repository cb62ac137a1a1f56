"""Tells a wrong use of happysim's API from a bug of the protocol, and says what to write.

- `declarations.py` checks a node's class when a world is built.
- `exceptions.py` makes an exception of a handler or a script an error, if every run would raise it.
- `caught_calls.py` finds such an exception although a plain handler has caught it.
- `advice.py` says what to write for any other, which is a violation.
- `interfaces.py` explains a wrong use of an object such as `host`. Properties use it for `world`.
- `source.py` finds the expression that has raised, and the user's line for an error.

Nothing here runs during a step without an exception, and nothing changes an exception that the
user's code can still catch. In doubt, an exception remains a violation.
"""
