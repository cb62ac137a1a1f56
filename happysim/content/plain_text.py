"""Text for people: counted nouns, and escapes that make untrusted text safe to print."""

from __future__ import annotations

import unicodedata

# Unicode categories that control a terminal, end a line, or reverse the direction of text.
_ACTS = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})
_ENDS = {ord("\n"): None, ord("\t"): None}
# Some scripts, and emoji, join letters with the last two.
_KEPT = frozenset("\n\t\u200c\u200d")


def plain(text: str) -> str:
    """Return `text` with an escape sequence for each character that would control a terminal."""
    if text.translate(_ENDS).isprintable():
        return text
    return "".join(
        ascii(each)[1:-1] if each not in _KEPT and unicodedata.category(each) in _ACTS else each
        for each in text
    )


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
