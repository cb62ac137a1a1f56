"""What to write instead of a command or an option that the command line does not have."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence
from pathlib import Path

from happysim.content.wrong_names import advice, likely_names


def with_help_as_option(words: list[str], commands: Collection[str]) -> list[str]:
    """Return `words` with `help COMMAND` as `COMMAND --help`, and `help PAGE` as `guide PAGE`."""
    if words[:1] != ["help"]:
        return words
    topic = words[1:]
    if topic and topic[0] not in commands and not topic[0].startswith("-"):
        return ["guide", *topic]
    return [*topic, "--help"]


def wrong_command(words: Sequence[str], commands: Collection[str]) -> str:
    """Return the error message if the first of `words` is not one of the `commands`, or else ""."""
    if not words or words[0] in commands or words[0].startswith("-"):
        return ""
    first = words[0]
    path = Path(first.partition("::")[0])
    if path.suffix == ".trace":
        remedy = f"write `happysim replay {shlex.join(words)}`"
    elif path.suffix == ".py" or (path.is_dir() and not likely_names(first, commands)):
        remedy = f"write `happysim check {shlex.join(words)}`"
    elif likely_names(first, [*commands, "--version"]):
        remedy = advice(first, [*commands, "--version"], "`happysim {}`")
    elif any(".py" in word for word in words):
        remedy = f"to check a model, write `happysim check {shlex.join(words[1:])}`"
    else:
        remedy = f"choose from {', '.join(commands)}"
    return f"{first!r} is not a command; {remedy}"


def wrong_arguments(unknown: Sequence[str], options: Collection[str]) -> str:
    """Return the error message for the `unknown` arguments of a command that has `options`."""
    problem = f"unrecognized arguments: {' '.join(unknown)}"
    for word in unknown:
        if word.startswith("-") and (remedy := advice(word.partition("=")[0], list(options))):
            return f"{problem}; {remedy}"
    return problem
