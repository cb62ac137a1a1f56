"""A faster parser for the tests that scan all sources of the package for a few words."""

import ast
import re

_DEFINITION = re.compile(r"(?<=\n\n\n)(?=def |class |@)")


def parse_parts_with(words: re.Pattern[str], source: str) -> ast.Module:
    """Parse `source`, leaving out top-level definitions without `words`. Line numbers stay."""
    parts = _DEFINITION.split(source)
    kept = (each if words.search(each) else "\n" * each.count("\n") for each in parts)
    try:
        return ast.parse("".join(kept))
    except SyntaxError:  # It was split inside a string.
        return ast.parse(source)
