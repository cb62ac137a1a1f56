"""Reduces a failure's message to its wording, without the values that vary from run to run.

This is a guess from text, for the failures whose check is not observed (see `identity/`): those of
old traces, external nodes, built-in properties and goals, and the messages that a monitor returns.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from types import CodeType

from happysim.sandbox.cpython import nested_code
from happysim.sandbox.ownership import is_installed
from happysim.spec.assertions.helper_calls import BEFORE_CALL
from happysim.spec.identity.phrases import PROSE, literals_of, scopes_named_by

_TEXT = re.compile(r"""(?<!\w)b?(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")""")
_INNERMOST_GROUP = re.compile(r"\w*(?:\([^()\[\]{}]*\)|\[[^()\[\]{}]*\]|\{[^()\[\]{}]*\})")
# An object, as in `<Server n1>`, or the member of an enum.
_OBJECT = re.compile(r"<[A-Za-z_][^<>]*>|\b[A-Z]\w*\.[A-Za-z_]\w*")
# The start of a long value that was cut off.
_CLIPPED = re.compile(r"\w*[(\[{].*?\.\.\.")
_VALUE = re.compile(r"-?[\w#.~@/-]*\d[\w#~@/-]*(?:\.\d+)*|\b(?:None|True|False)\b")
# A `timedelta` has these words only if it is long or negative.
_DAYS = re.compile(r"-?\d+ days?, (?=\d+:\d\d:\d\d)")
_WORDS = re.compile(r"[\w#.~@/:=-]+(?:(?:, ?| and )[\w#.~@/:=-]+)*")
_ENUMERATION = re.compile(r"_(?:(?:,| and|, and| or)? ?_)+")
# "1 vote was" and "2 votes were" are of one kind.
_COUNTED_NOUN = re.compile(
    r"(?<=_ )(\w{3,}?)(?:ies|es|s|y|e)?\b(?: (?:is|are|was|were|has|have)\b)?"
)
# A failed assertion, as `explain` writes it.
_ASSERTION = re.compile(r"(?:(?P<message>.*?): )?assert (?P<test>.*?), where (?P<operands>.*)")
_OPERAND = re.compile(r" = ((?:(?! = |; ).)*)(?:; |$)")
# A code formatter may change these in a call.
_FORMATTING = re.compile(r"""[\s,'"]""")
# The start of an expression that is not a literal.
_NAME = re.compile(r"(?!None|True|False)[A-Za-z_]")


def kind_of_message(message: str, function: object, names: Collection[str]) -> str:
    """Return the wording of the one-line `message` of `function`. `names` are those of nodes."""
    if calls := calls_in(message):
        return " in ".join([kind_of_message(without_calls(message), function, names), *calls])
    scopes = scopes_named_by(function)
    own = {code: outer for code, outer in scopes.items() if not is_installed(code.co_filename)}
    literals = literals_of(own)
    if assertion := _ASSERTION.fullmatch(message):
        wording = kind_of_message(assertion["message"] or "", function, names)
        if not wording:  # The operand may be a list of problems.
            wording = "; ".join(
                filter(PROSE.search, literals.found_in(assertion["operands"], names))
            )
        statement = " ".join(assertion["test"].replace('"', "'").split())
        return f"{wording}: assert {statement}".removeprefix(": ")
    # A built-in property writes its own message, even if it calls the user's functions.
    if next(iter(scopes), None) in own and (phrases := literals.found_in(message, names)):
        return "; ".join(phrases)
    text = _without_values(_without_inserted_words(_DAYS.sub("", message), scopes))
    text = re.sub(r"\w+", lambda word: "_" if word[0] in names else word[0], text)
    return _without_repeats(_COUNTED_NOUN.sub(r"\1", _ENUMERATION.sub("_", text)))


def without_calls(message: str) -> str:
    """Return `message` without the calls that `explain_with_calls` has added."""
    assertion = message.partition(BEFORE_CALL)[0]
    return assertion if "assert " in assertion else message


def is_older_text_of(older: str, message: str) -> bool:
    """Return whether an earlier release has written `older` for the assertion of `message`.

    It had values in the statement, and then their sources: `assert 2 <= 1, where 2 = len(leaders)`.
    """
    old = _ASSERTION.fullmatch(without_calls(older))
    statement = re.search(r"(?:^|: )assert (.*)", without_calls(message).partition(", where ")[0])
    if old is None or statement is None:
        return False
    sources = [_FORMATTING.sub("", source) for source in _OPERAND.findall(old["operands"])]
    is_source = any(map(_NAME.match, sources))
    return is_source and all(source in _FORMATTING.sub("", statement[1]) for source in sources)


def calls_in(message: str) -> list[str]:
    """Return the calls that `explain_with_calls` has added to `message`, without formatting."""
    calls = message.removeprefix(without_calls(message)).split(BEFORE_CALL)[1:]
    return [_FORMATTING.sub("", call) for call in calls]


def _without_repeats(wording: str) -> str:
    """Keep each clause of `wording` once. A message may have one for each node that is wrong."""
    clauses: dict[str, str] = {}
    for clause in re.split("(?=[,;] )", wording):
        clauses.setdefault(clause.lstrip(",; "), clause)
    return "".join(clauses.values())


def _without_values(message: str) -> str:
    text = _OBJECT.sub("_", _TEXT.sub("_", message))
    while (shorter := _INNERMOST_GROUP.sub("_", text)) != text:
        text = shorter
    return _VALUE.sub("_", _CLIPPED.sub("_", text))


def _without_inserted_words(message: str, functions: Iterable[CodeType]) -> str:
    """Replace the words of `message` that one of `functions` has put between its own phrases."""
    # The phrases are at the odd indexes. The function that has most of the text wrote the message.
    parts = [message]
    literals: Collection[str] = ()
    for function in functions:
        phrases = _phrases_in(_literals_in(function))
        split = phrases.split(message) if phrases else []
        if sum(map(len, split[1::2])) > sum(map(len, parts[1::2])):
            parts = split
            literals = _literals_in(function)
    if len(parts) == 1:
        return message
    for index in range(0, len(parts), 2):
        if _WORDS.fullmatch(parts[index]) and parts[index] not in literals:
            parts[index] = "_"
    return "".join(parts)


def _is_phrase(literal: str) -> bool:
    return " " in literal and bool(re.search(r"\w\w", literal))


@lru_cache(256)
def _phrases_in(literals: tuple[str, ...]) -> re.Pattern[str] | None:
    """Return a pattern for the `literals` that may be parts of an f-string, or None."""
    phrases = sorted(filter(_is_phrase, literals), key=len, reverse=True)
    return re.compile(f"({'|'.join(map(re.escape, phrases))})") if phrases else None


@lru_cache(256)
def _literals_in(code: CodeType) -> tuple[str, ...]:
    constants = (constant for inner in nested_code(code) for constant in inner.co_consts)
    return tuple(constant for constant in constants if type(constant) is str)
