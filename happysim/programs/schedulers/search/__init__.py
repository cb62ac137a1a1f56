"""The scheduler of a state search: `program_search` lists the choices, `transition` applies one.

`with_nodes` adds nodes and scripts, `with_servers` real servers, and `pauses` stalls. A `journal`
lets a random run take the same steps on live instances, and the search repeat it.
"""
