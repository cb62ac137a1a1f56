"""The search over sets of local states: an exhaustive search that does not build their product.

A step is *silent* if it sends nothing new and leaves the history and the budgets alone. No other
process can see it, so it need not be interleaved with theirs. The search keeps a set of local
states for each process, closed under its silent steps. Every combination of these is reachable, and
together they are a *box*. It branches only on the steps that are not silent. Related techniques are
thread-modular model checking (Flanagan and Qadeer 2003), which never branches and so is not exact,
and the coverability tree (Karp and Miller 1969), which also counts some messages as "any number".

Why it is exact. On an unordered network a message may be delayed forever, so one more message in
flight never takes a step away. Drops, partitions and cuts therefore add no combination of local
states, and are ignored. For the same reason:

- A step that changes nothing but sends can be repeated at will, so its messages can arrive any
  number of times. So can all on a duplicating network. Others wait beside the receiver's state.
- A box is skipped if another has all its states and messages.
- A message is sent at once if its sender loses no local state by that.
- A message is dropped once it is dead; see `search/exhaustive/dead_messages.py`.

Crashes are a cost on each member of a set, and a combination counts if the budget covers their sum.

If a cycle of several steps sends a message, its copies pile up and the search does not end. So a
second *mode* lets every message of a node repeat. That allows more runs than the network does. Its
proofs stand, and a violation counts only if it replays. Neither mode is always faster. A third
one, in `free_messages.py`, assumes that some kinds of message are always in flight.

`weaker_network.py` extends it to ordered links, `convergence.py` to `converges`, `idle.py` to
`quiescent`, and `retries/` to calls that are retried forever.

`within` must be a condition on each node alone. The search cuts the local states that fail it
beside the other nodes' initial states. It then evaluates `within` on every combination that it has
kept or cut, and declines if one disagrees. Without `within`, `widening.py` supplies growing bounds.

A proof counts only if it covers the states of some real runs; see `confirmation.py`.

`prover.py` gives the verdicts in one `Lowering` of the steps, and `provers.py` lets the lowerings
take turns. `modes.py` does that for the modes, `attempt.py` is one search in one mode and bound,
and the loops are in `kernel/state_sets/`.
"""
