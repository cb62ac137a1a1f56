"""Debugging a run: the output of each step, watched expressions, and pdb.

Finding a run calls handlers many times, or not at all if a step is cached. So that is done with
the user's code muted (`output_tap`), and the run is then repeated with one call per step
(`repetition`). `debugger` stops pdb in that repetition, and `step_notes` collects its output.
"""
