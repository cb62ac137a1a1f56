"""What to do if a replay diverges from its trace.

The cause may be a fix, a harmless change or a damaged file. Each module handles one cause, so that
only a fix makes a trace pass.
"""
