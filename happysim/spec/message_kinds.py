"""Reduces a failure's message to its wording, without the values that vary from run to run.

It works on text, because that is all that a saved trace has. The literals in the property's code
say which words were inserted, and which digits are part of the wording, as in "rule 2 is broken".
"""

from __future__ import annotations

import linecache
import re
from collections.abc import Collection, Iterable, Iterator
from functools import lru_cache
from itertools import islice
from types import CodeType, FunctionType

from happysim.sandbox.cpython import closure_of, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import is_installed
from happysim.spec.assertions.helper_calls import BEFORE_CALL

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
# A code formatter may change these in a call.
_FORMATTING = re.compile(r"""[\s,'"]""")
_COMPARISON = re.compile(r" (?:[<>]=?|[=!]=|is not|not in|is|in) ")
_BOUND = re.compile(rf"{_COMPARISON.pattern}-?[\d.]+$")
# The literals of at most so many functions are read for one property.
_FUNCTIONS_MAX = 30
# A larger table holds data, and not messages.
_TABLE_SIZE_MAX = 100


def kind_of_message(message: str, function: object, names: Collection[str]) -> str:
    """Return the wording of the one-line `message` of `function`. `names` are those of nodes."""
    if calls := calls_in(message):
        return " in ".join([kind_of_message(without_calls(message), function, names), *calls])
    functions = _with_helpers(function)
    if assertion := _ASSERTION.fullmatch(message):
        own = kind_of_message(assertion["message"] or "", function, names)
        if not own:  # The operand may be a list of problems.
            own = ", ".join(sorted(set(_phrases_like_values(assertion["test"], functions))))
        return f"{own}: assert {_asserted(assertion, functions)}".removeprefix(": ")
    message = _DAYS.sub("", message)
    text = _without_values(_without_inserted_words(message, functions))
    text = re.sub(r"\w+", lambda word: "_" if word[0] in names else word[0], text)
    text = _COUNTED_NOUN.sub(r"\1", _ENUMERATION.sub("_", text))
    labels = set(_phrases_like_values(message, functions))
    has_wording = bool(labels) or any(map(str.isalpha, text))
    labels.update(_labels_in(message, functions, has_wording))
    labels.difference_update(names)
    return _without_repeats(text) + "".join(f" [{label}]" for label in sorted(labels))


def without_calls(message: str) -> str:
    """Return `message` without the calls that `explain_with_calls` has added."""
    assertion = message.partition(BEFORE_CALL)[0]
    return assertion if "assert " in assertion else message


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


def _asserted(assertion: re.Match[str], functions: Iterable[FunctionType]) -> str:
    """Return a failed `assertion` of `functions` with source code in place of its values."""
    test = _TEXT.sub("_", assertion["test"])
    operands = re.findall(r" = ((?:(?! = |; ).)*)(?:; |$)", assertion["operands"])
    # Only the source says whether the 1 in `assert 2 <= 1` is a literal.
    if operands and (bound := _BOUND.search(test)):
        written = f"{operands[0]}{bound[0]}"
        if any(_is_in_source(written, function.__code__) for function in functions):
            return written
    comparisons = "_".join(["", *_COMPARISON.findall(test), ""])
    return f"{comparisons}, of {'; '.join(dict.fromkeys(operands))}"


@lru_cache(1024)
def _is_in_source(test: str, code: CodeType) -> bool:
    """Return whether the file of `code` asserts `test`."""
    source = "".join(sandboxed(None, linecache.getlines, code.co_filename))
    return bool(re.search(rf"assert {re.escape(test)}\s*[,#\n]", source + "\n"))


def _without_values(message: str) -> str:
    text = _OBJECT.sub("_", _TEXT.sub("_", message))
    while (shorter := _INNERMOST_GROUP.sub("_", text)) != text:
        text = shorter
    return _VALUE.sub("_", _CLIPPED.sub("_", text))


def _without_inserted_words(message: str, functions: dict[FunctionType, str]) -> str:
    """Replace the words of `message` that one of `functions` has put between its own phrases."""
    # The phrases are at the odd indexes. The function that has most of the text wrote the message.
    parts = [message]
    literals: Collection[str] = ()
    for function in functions:
        phrases = _phrases_in(_literals_of(function))
        split = phrases.split(message) if phrases else []
        if sum(map(len, split[1::2])) > sum(map(len, parts[1::2])):
            parts = split
            literals = _literals_of(function)
    if len(parts) == 1:
        return message
    for index in range(0, len(parts), 2):
        if _WORDS.fullmatch(parts[index]) and parts[index] not in literals:
            parts[index] = "_"
    return "".join(parts)


def _labels_in(
    message: str, functions: dict[FunctionType, str], has_wording: bool
) -> Iterator[str]:
    """Yield the words of `message` that name a check in the user's `functions`.

    Unless it `has_wording`, as `Lost(key=1)` has not, their strings, classes and enums count too.
    """
    words = set(re.findall(r"\w+", message))
    for function, name in functions.items():
        if is_installed(function.__code__.co_filename):
            continue
        if name in words:
            yield name
        if not has_wording:
            yield from filter(str.isidentifier, words.intersection(_literals_of(function)))
            yield from (word for word in _names_in(function.__code__) & words if word[0].isupper())


def _phrases_like_values(message: str, functions: Iterable[FunctionType]) -> Iterator[str]:
    """Yield the parts of `message` that look like values, but are written in the user's code."""
    wording = _without_values(message)
    for function in functions:
        if is_installed(function.__code__.co_filename):
            continue
        for literal in _literals_of(function):
            is_lost = literal in message and literal not in wording
            if is_lost and (_is_phrase(literal) or literal == message):
                yield literal


def _is_phrase(literal: str) -> bool:
    return " " in literal and bool(re.search(r"\w\w", literal))


@lru_cache(256)
def _phrases_in(literals: tuple[str, ...]) -> re.Pattern[str] | None:
    """Return a pattern for the `literals` that may be parts of an f-string, or None."""
    phrases = sorted(filter(_is_phrase, literals), key=len, reverse=True)
    return re.compile(f"({'|'.join(map(re.escape, phrases))})") if phrases else None


def _literals_of(function: FunctionType) -> tuple[str, ...]:
    """Return the strings in `function`, and the phrases in the user's constants that it reads."""
    code = function.__code__
    if is_installed(code.co_filename):
        return _literals_in(code)
    names = sorted(filter(str.isupper, _names_in(code)))
    return *_literals_in(code), *_phrases_among(map(function.__globals__.get, names))


@lru_cache(256)
def _names_in(code: CodeType) -> frozenset[str]:
    return frozenset(name for inner in nested_code(code) for name in inner.co_names)


@lru_cache(256)
def _literals_in(code: CodeType) -> tuple[str, ...]:
    constants = [constant for inner in nested_code(code) for constant in inner.co_consts]
    return tuple(dict.fromkeys([*_texts_among(constants), *_phrases_among(constants)]))


def _phrases_among(constants: Iterable[object]) -> Iterator[str]:
    """Yield the phrases in `constants` and in their tables. A single word there may be a key."""
    for constant in constants:
        members: Collection[object] = [constant]
        if type(constant) is dict:
            members = [*constant, *constant.values()]
        elif type(constant) is list or type(constant) is tuple:
            members = constant
        if len(members) <= _TABLE_SIZE_MAX:
            yield from filter(_is_phrase, _texts_among(members))


def _texts_among(values: Iterable[object]) -> Iterator[str]:
    """Yield the strings in `values`. One with fields for `format` or `%` is split at those."""
    for value in values:
        if type(value) is str:
            yield from filter(None, re.split(r"\{\w*\}|%[sd]", value))


def _with_helpers(root: object) -> dict[FunctionType, str]:
    """Return the function or the methods of `root`, and the functions that they use, with names."""
    found: dict[FunctionType, str] = {}
    waiting = [*_functions_in(dict(vars(root)) if isinstance(root, type) else root)]
    while waiting and len(found) < _FUNCTIONS_MAX:
        function, name = waiting.pop(0)
        if function in found:
            continue
        found[function] = name
        used = [*closure_of(function).values()]
        if not is_installed(function.__code__.co_filename):
            for code in nested_code(function.__code__):
                used += map(function.__globals__.get, code.co_names)
        for value in used:
            waiting += _functions_in(value)
    return found


def _functions_in(value: object) -> Iterator[tuple[FunctionType, str]]:
    """Yield the function `value`, or those in a table of checks, each with its key or its name."""
    entries: Iterable[tuple[object, object]] = [(None, value)]
    if type(value) is dict:
        entries = value.items()
    elif type(value) is list or type(value) is tuple:
        entries = enumerate(value)
    for entry in islice(entries, _FUNCTIONS_MAX):
        key, member = entry
        if type(member) is tuple and len(member) == 2:
            key, member = member
        if type(member) is FunctionType:
            yield member, key if isinstance(key, str) else member.__name__
