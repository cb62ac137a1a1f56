"""The stages of `explore`, in their order.

`bounds` settles the limits, `watched` makes the search, and `notes` annotates its report. Smaller
searches may follow: `after_memory` if it has filled the memory, `follow_ups` after a pass within a
bound, `users_may_stop` after a liveness pass, `history_doubts` and `retried_writes` after that of a
history's checker, and `exceptions` after a handler has raised. `user_call` surrounds them all.

The other modules each do one part of a stage:

- before the search: `option_checks`, `initial_states` and `stopped_clocks`;
- around it: `external_nodes`;
- in its report: `option_notes`, `coverage`, `fault_limits` and `stop_cause`;
- after it: `beyond_bound`, `past_exceptions`, `hangs` and `follow_up_limits`.
"""
