"""The values on which handlers run in a proof for all values of the counters.

`search/state_sets/counters/` has the argument. Nothing else creates these values.

- `forks.py`: what one step knows of its unknown values, and the forks that decide the rest.
- `numbers.py`: counters, and all that code may do with them.
- `times.py`: the readings of a clock that may show anything.
- `opaque.py` and `freezing.py`: all else is rejected, also in happysim's own code.
- `frozen.py`: these values inside frozen states and messages.
- `pasts.py`: what the history variables of the standard invariants keep of them.
"""
