"""Traces: counterexamples saved as text, then replayed and drawn.

`file/` reads and writes them, and `replay` runs one against the current code. If its schedule shows
no violation, `bug_search` looks further: with `divergence/` near the schedule, with `timed/` near a
run in virtual time, and then with `whole_scenario_search`. `minimize` shrinks a counterexample,
`render/` draws it, and `export/` writes it for other tools.
"""
