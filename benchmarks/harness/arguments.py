"""The option `--small`. `make bench` runs every script that imports this module."""

import argparse
import shlex
import sys


def parse(parser: argparse.ArgumentParser, small: str = "") -> argparse.Namespace:
    """Parse the command line, on which `--small` stands for the arguments `small`.

    A script whose small size has no such arguments reads the attribute `small` of the result.
    """
    meaning = f"run on small inputs: {small}" if small else "run on small inputs"
    parser.add_argument("--small", action="store_true", help=meaning)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    options = parser.parse_intermixed_args()
    if options.small:
        # The user's options come last, so that they win.
        return parser.parse_intermixed_args([*shlex.split(small), *sys.argv[1:]])
    return options
