"""For type checkers only: at run time this name is `happysim.smt` itself."""
