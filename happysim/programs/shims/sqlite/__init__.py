"""The shim for `sqlite3`: the real library, with state that can be fingerprinted."""
