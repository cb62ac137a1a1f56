"""Exhaustive search: `search` drives a kernel over the states, and `verdict` words its result.

`traversal` makes one pass, `kernel_path` turns a path into a schedule, and `distributed` stores the
states on workers. `dead_messages`, `message_liveness` and `partitions` leave out states that no
property can see. `outlook` predicts whether the search will end. `dict_order` and `nontermination`
inspect the states that it has visited.
"""
