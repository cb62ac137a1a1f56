"""Text for people: counted nouns, and escapes that make untrusted text safe to print."""

from __future__ import annotations

import re
import unicodedata

# Unicode categories that control a terminal, end a line, or reverse the direction of text.
_ACTS = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})
_ENDS = {ord("\n"): None, ord("\t"): None}
# Some scripts, and emoji, join letters with the last two.
_KEPT = frozenset("\n\t\u200c\u200d")
# A literal of a string or of bytes, which may be cut off. An apostrophe in a word opens none.
_LITERAL = re.compile(r"""(?<![\w\\])b?(['"])(?:(?!\1)[^\\\n]|\\.)*+\1?""")
# The escapes that `ascii` writes, and one that is cut off.
_ESCAPE = re.compile(
    r"\\(?:(?P<code>x[0-9a-f]{2}|u[0-9a-f]{4}|U00(?:0[0-9a-f]|10)[0-9a-f]{4})"
    r"|[\\'nrt]|(?P<cut>[xuU][0-9a-f]*|)(?=\.\.\.|…))"
)
# Python calls these printable, but they show nothing: a joiner, fillers, a blank, the inherent
# vowels of Khmer, and variation selectors.
_INVISIBLE = re.compile(
    "[\u034f\u115f\u1160\u2800\u3164\uffa0\u17b4\u17b5"
    "\u180b-\u180f\ufe00-\ufe0f\U000e0100-\U000e01ef]"
)


def plain(text: str) -> str:
    """Return `text` with an escape sequence for each character that would control a terminal."""
    if text.translate(_ENDS).isprintable():
        return text
    return "".join(
        ascii(each)[1:-1] if each not in _KEPT and unicodedata.category(each) in _ACTS else each
        for each in text
    )


def unescaped(text: str) -> str:
    """Return `text` with visible characters instead of their escapes in its string literals.

    Traces and digests spell values in ASCII, and people read them as this returns them. Bytes keep
    their escapes, as do control characters and invisible ones.
    """
    return _LITERAL.sub(_unescaped_literal, text) if "\\" in text else text


def _unescaped_literal(match: re.Match[str]) -> str:
    literal = match[0]
    is_json = literal.startswith('"') and "'" not in literal
    is_path = "\\" in _ESCAPE.sub("", literal)
    if literal.startswith("b") or is_json or is_path:
        return literal
    return _ESCAPE.sub(_character, literal)


def _character(escape: re.Match[str]) -> str:
    if escape["cut"] is not None:
        return ""
    if escape["code"] is None:
        return escape[0]
    character = chr(int(escape["code"][1:], 16))
    is_visible = character.isprintable() and not _INVISIBLE.match(character)
    return character if is_visible and not character.isascii() else escape[0]


def count_of(number: int, noun: str) -> str:
    """Return `number` with `noun` in its singular or plural, such as "1,200 runs"."""
    return f"1 {noun}" if number == 1 else f"{number:,} {noun}s"


def excerpt(text: str, length_max: int = 800) -> str:
    """Return `text` with only the start and the end of each line that exceeds `length_max`."""
    kept, lines = length_max // 2, []
    for line in text.split("\n"):
        omitted = len(line) - 2 * kept
        short = f"{line[:kept]} [... {omitted:,} characters ...] {line[-kept:]}"
        lines.append(short if len(short) < len(line) else line)
    return "\n".join(lines)
