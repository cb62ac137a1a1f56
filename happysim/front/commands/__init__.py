"""The subcommands of `happysim`, one module or package for each. `front/cli.py` registers them."""
