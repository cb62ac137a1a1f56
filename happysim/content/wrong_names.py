"""The one rule that answers a wrong name: of an import, a keyword, an attribute or an option."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches

from happysim.content.foreign_words import FOREIGN_WORDS

# The ratio of `difflib` from which a name looks misspelled, as "sned" does beside "send".
_LIKENESS = 0.75
# The same for a word of another tool. There are so many that some are close by chance.
_FOREIGN_LIKENESS = 0.85
# A longer list of names hides the one that the reader needs.
_MOST_LISTED = 16
# The most names that are offered because they share a word with the wrong one.
_MOST_RELATED = 3


def advice(wrong: str, known: Iterable[str] | Mapping[str, str], form: str = "{}") -> str:
    """Return what to write instead of `wrong`, such as "did you mean drops=?".

    If no name is likely, the advice lists the known names. It is "" if there are none, or too many.

    Args:
        wrong: The name that does not exist.
        known: The names that do. A mapping also says how to write each, and so can offer names of
            other places: `{"send": "host.send", "count": "self.count"}`.
        form: How to write a name if `known` is not a mapping, such as "host.{}" or "{}=".
    """
    if not isinstance(known, Mapping):
        known = {name: form.format(name) for name in known}
    if likely := likely_names(wrong, known):
        return f"did you mean {' or '.join(known[name] for name in likely)}?"
    public = [text for name, text in known.items() if not _is_private(name)]
    if 0 < len(public) <= _MOST_LISTED:
        return f"choose from {', '.join(public)}"
    return ""


def with_advice(
    problem: str, wrong: str, known: Iterable[str] | Mapping[str, str], form: str = "{}"
) -> str:
    """Return the message `problem`, followed by the `advice` on `wrong` if there is any."""
    remedy = advice(wrong, known, form)
    return f"{problem}; {remedy}" if remedy else problem


def likely_names(wrong: str, known: Iterable[str]) -> list[str]:
    """Return the names in `known` that were probably meant by `wrong`, best first.

    These are tried in turn: the name itself, another style of it, our word for what other tools
    call `wrong`, a near spelling, and the same for each word of `wrong`.
    """
    names = sorted(name for name in known if _is_private(wrong) or not _is_private(name))
    if wrong in names:
        return [wrong]
    if same := _synonyms(wrong, names):
        return same
    if near := misspelled(wrong, names):
        return [near]
    foreign = misspelled(wrong, _foreign_words_for(names), _FOREIGN_LIKENESS)
    if foreign:
        return _synonyms(foreign, names)
    related = [name for word in reversed(_words(wrong)) for name in _synonyms(word, names)]
    related += [name for name in names if set(_words(wrong)) <= set(_words(name))]
    return list(dict.fromkeys(related))[:_MOST_RELATED]


def misspelled(wrong: str, known: Iterable[str], likeness: float = _LIKENESS) -> str:
    """Return the name in `known` that is spelled most like `wrong`, or "" if none is close."""
    by_letters = {_letters(name): name for name in sorted(known, reverse=True)}
    close = get_close_matches(_letters(wrong), by_letters, 1, likeness)
    return by_letters[close[0]] if close else ""


def _synonyms(wrong: str, names: list[str]) -> list[str]:
    """Return those of `names` that are `wrong` in another style, and our words for it."""
    found = [name for name in names if _stem(name) == _stem(wrong)]
    for ours, theirs in FOREIGN_WORDS.items():
        if _stem(wrong) in map(_stem, theirs.split()):
            found += [name for name in names if _identifier(name) == ours]
    return list(dict.fromkeys(found))


def _foreign_words_for(names: list[str]) -> Iterator[str]:
    for name in names:
        yield from FOREIGN_WORDS.get(_identifier(name), "").split()


def _is_private(name: str) -> bool:
    return name.startswith("_")


def _identifier(name: str) -> str:
    """Return an option such as `--max-worlds` as the keyword `max_worlds`."""
    return name.lstrip("-").replace("-", "_")


def _letters(name: str) -> str:
    return re.sub(r"[-_]", "", name).lower()


def _stem(name: str) -> str:
    """Return `name` without its case, its separators and the ending of a plural."""
    return re.sub(r"(?<=sh)es$|(?<=\w[^s])s$", "", _letters(name))


def _words(name: str) -> list[str]:
    """Return the stems of the words of `name`, in snake case or camel case."""
    return [_stem(word) for word in re.findall(r"[A-Z]?[a-z0-9]+|[A-Z]+(?![a-z])", name)] or [name]
