"""Traces: counterexamples saved as text, then replayed and drawn.

`file/` reads and writes them, `replay` runs one against the current code, `divergence/` explains
why a replay differs, `timed/` handles runs in virtual time, and `render/` draws.
"""
