"""External nodes: child processes, in any language, that speak a protocol of JSON lines.

- `node.py`: the `Node` whose handlers ask the child.
- `step_cache.py`: the cache of its steps, and the names of its states. `audit.py` tests both.
- `child.py`: brings a process into a state, by replaying inputs.
- `json_lines.py`: the lines.
- `pipes.py` and `supervisor.py`: start a process, talk to it within limits, and kill it.
"""
