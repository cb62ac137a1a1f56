"""The three implementations of `Scheduler`, and the nodes that put programs into a world.

- `search/`: the state search, which lists and applies every choice.
- `simulation/`: a simulation in virtual time.
- `runs/`: one random run, without states.
- `node`: the one node that runs all programs of a search. `member` and `members`: a node for each.
"""
