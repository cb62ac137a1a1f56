"""Recorded client histories of real systems: read from files, checked and drawn.

`formats/` parses a file into records, `fields/` interprets their values, `calls/` pairs them into
operations, and `files` runs these stages. `check/` gives the verdict and `render/` draws it.
"""
