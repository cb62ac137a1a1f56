"""The stages of `explore`, in their order.

`bounds` settles the limits, `watched` makes the search, `notes` annotates its report, `follow_ups`
has the searches that may come after it, and `exceptions` those after a handler has raised.
`user_call` is what surrounds them all.
"""
