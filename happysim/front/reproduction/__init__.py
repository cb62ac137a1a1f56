"""`show --format python`: a run of adopted objects as a script that needs no happysim.

`recording` repeats the run and lists the calls on the objects. `statements` writes them, with
`expressions` for values and the user's code. `script` adds the `helpers` and the user's
`patches` of libraries, and `trial` runs the result.
"""
