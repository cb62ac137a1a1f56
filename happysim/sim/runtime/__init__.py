"""The discrete-event runtime: the event queue, and the nodes, clocks, disks and links it drives.

Unlike in a search, a node stays alive between handlers. `values`, `stable_fields` and
`changed_fields` make it behave as if it were frozen after each one.
"""
