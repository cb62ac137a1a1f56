"""Recorded client histories of real systems: read from files, checked and drawn.

`formats/` parses a file into columns, `fields/` interprets their names and cells, `calls/` pairs
the entries into calls, and `files` runs these stages. `check/` gives the verdict and `render/`
draws it. All stages work on whole columns, because histories have millions of entries.
"""
