"""The scheduler of a state search: `program_search` lists the choices, `transition` applies one.

`with_nodes` adds nodes and scripts, `with_servers` real servers, and `pauses` stalled programs.
`timeline` and `clock_zones` keep the times of pending events. `picks` makes the choices inside one
step. `journal` records a random run, so that the search can repeat it.
"""
