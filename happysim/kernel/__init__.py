"""The inner loop of an exhaustive search. It works on integers only.

`contract` is its interface, `reference` the Python implementation, and `native/` the same in Rust.
`switch` picks one. Nothing here imports the rest of happysim.
"""
