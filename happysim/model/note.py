"""Note: an assumption, a warning or a reason that qualifies a verdict."""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterable
from functools import partial
from typing import Any


class NoteKind(enum.Enum):
    """The category of a `Note`. The value is its name in JSON output."""

    INFO = "info"
    """How the result was obtained, such as the run that found a counterexample."""
    HINT = "hint"
    """Advice on making the search smaller. It says nothing against the verdict."""
    IGNORED = "ignored"
    """An option had no effect on this verdict. `detail` is its name."""
    ASSUMPTION = "assumption"
    """Something was held fixed, as the scenario asks."""
    ACCEPTED = "accepted"
    """A doubt that the scenario has accepted with a word of `allows=`. Only `-v` prints it."""
    APPROXIMATION = "approximation"
    """A run used emulated behavior that is not known to be exact."""
    UNEXPLORED = "unexplored"
    """The search left out behavior that the code can have."""
    UNHANDLED = "unhandled"
    """An exception ended a task or a callback, and was only logged."""
    SAMPLED = "sampled"
    """A random draw had too many outcomes to try them all."""
    VACUOUS = "vacuous"
    """A check has not exercised something, such as a declared fault. Some of these are doubts."""
    WARNING = "warning"
    """Anything else that needs attention, such as a hang or the possible cause of a failure."""
    STOPPED = "stopped"
    """The search ended early."""
    NEVER_ENDS = "never_ends"
    """A program can reach a state from which it never terminates."""
    PYTEST_OUTCOME = "pytest_outcome"
    """A run called `pytest.skip` or `pytest.xfail`."""

    @property
    def is_gap(self) -> bool:
        """True if the code can do something that the search did not check."""
        return self in (NoteKind.APPROXIMATION, NoteKind.UNEXPLORED, NoteKind.UNHANDLED)


class SampledBeyondBound:
    """The `detail` of a note on `Holds` that its strategy also makes random runs beyond the bound.

    A long check gives such a property jobs, as it does to an undecided one.
    """


class LostJob:
    """The `detail` of a note on `Unknown` that a job of a long check has hung or died."""


class UnfinishedReplay:
    """The `detail` of a note on `Unknown` that a saved run may still fail, whatever jobs find."""


class Note(str):
    """An element of `Verdict.notes`: a sentence, with its meaning in fields.

    A note is a `str`, and compares as its sentence, except that doubts with different subjects
    differ. Branch on its fields, because any release may reword the sentence.

    Attributes:
        kind: Its category.
        subject: The name of the only property that it concerns. Empty if it concerns the whole
            scenario.
        brief: A few words that stand for the sentence in a list.
        detail: Data that depends on `kind`, such as the cause of a stop or the option of
            `program` that an assumption is about, or None.
        answer: If the note is a doubt, what to write to answer it. No verdict with a doubt passes.
        waiver: The word of `allows=` that accepts the doubt, if there is one.
    """

    kind: NoteKind
    subject: str
    brief: str
    detail: Any
    answer: str
    waiver: str

    def __new__(
        cls,
        kind: NoteKind,
        text: str,
        brief: str = "",
        subject: str = "",
        detail: Any = None,
        answer: str = "",
        waiver: str = "",
    ) -> Note:
        note = super().__new__(cls, text)
        note.kind = kind
        note.brief = brief or note.text
        note.subject = subject
        note.detail = detail
        note.answer = answer
        note.waiver = waiver
        return note

    def __eq__(self, other: object) -> bool:
        # Lists of notes keep each only once, and must not lose the doubt of a second property.
        if isinstance(other, Note) and self.is_doubt and other.is_doubt:
            return self.subject == other.subject and str.__eq__(self, other)
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        return Note, self.arguments()

    def arguments(self) -> tuple[Any, ...]:
        """For the engine: return the arguments that make this note again."""
        return self.kind, self.text, self.brief, self.subject, self.detail, self.answer, self.waiver

    def about(self, name: str) -> Note:
        """For the engine: return a copy that concerns only the property `name`."""
        return Note(self.kind, self.text, self.brief, name, self.detail, self.answer, self.waiver)

    @property
    def is_doubt(self) -> bool:
        """True if no verdict that it concerns passes, until the scenario has its `answer`."""
        return bool(self.answer)

    @property
    def text(self) -> str:
        """The sentence, as a plain `str`."""
        return str.__str__(self)

    @property
    def is_caveat(self) -> bool:
        """For the engine: whether less was checked than the verdict suggests. Summaries show it."""
        return self.is_doubt or self.kind.is_gap or self.kind is NoteKind.WARNING

    @property
    def may_accuse(self) -> bool:
        """For the engine: whether this may make correct code fail, so that a failure names it."""
        return self.kind is NoteKind.APPROXIMATION or self.detail == MAY_ACCUSE

    def concerns(self, name: str) -> bool:
        """Return whether this note qualifies the verdict on the property `name`."""
        return self.subject in ("", name)


# The `detail` of an assumption that all programs had one random value, and of the assumption that
# each UUID was unique.
SHARED_DRAW, UNIQUE_DRAWS = "shared random value", "unique random values"
# The `detail` of a `SAMPLED` note for which a search tries no new random values.
FEWER_ORDERS = "fewer orders"
# The `detail` of an assumption under which a run may do what no real one does.
MAY_ACCUSE = "may accuse"
# The `detail` of the assumption that the daemons' horizon has cut a run. Its `brief` is the bound.
HORIZON = "horizon"
# The `detail` of the assumption that a server's polls may oversleep.
LATE_POLLS = "late polls"
# The `detail` of the note on a counterexample that leaves the bound of its search.
BEYOND_BOUND = "beyond the bound"
# The `detail` of a note on an exception of the user's code that is not a violation.
SET_ASIDE = "exception set aside"
# In its place, if the note is not a warning although the exception looks like an accident.
LIKELY_BUG = "likely bug set aside"
# The `detail` of the assumption that the steps which `converges` takes for repairs do not write.
# Only -v and JSON have it.
REPAIRS = "repairs"
# The `detail` of the note that a search has not reached a witness that is not required.
UNREACHED_WITNESS = "unreached witness"
# The `detail` of a note on the handlers that run only beyond the user's bound.
EXCLUDED_HANDLERS = "excluded handlers"
# The `detail` of a note that names the simulated run of a counterexample, before any shrinking.
FOUND_IN = "found in"
# The `detail` of a note that says which search has found a counterexample. Only -v prints it.
ORIGIN = "origin"

# What joins the fix of a doubt to the line that accepts it.
_OR = "; or, "
_ACCEPT = "to accept that, "

info = partial(Note, NoteKind.INFO)
origin = partial(info, detail=ORIGIN)
hint = partial(Note, NoteKind.HINT)
assumption = partial(Note, NoteKind.ASSUMPTION)
approximation = partial(Note, NoteKind.APPROXIMATION)
unexplored = partial(Note, NoteKind.UNEXPLORED)
sampled = partial(Note, NoteKind.SAMPLED)
vacuous = partial(Note, NoteKind.VACUOUS)


def doubt(note: Note, answer: str = "", *, waiver: str = "", place: str = "World.of") -> Note:
    """Return `note` as a doubt, which keeps the verdicts that it concerns from passing.

    A doubt comes from a fact of the scenario or the code, and never from the budget, the seed or
    the machine. `answer` says what to write instead, such as an option. `waiver` is the word of
    `allows=` that accepts the doubt, and `place` the function to which the user passes that.
    """
    assert answer or waiver, "a doubt needs the line that answers it"
    if waiver:
        answer = _fix_or_accept(answer, f'pass allows=["{waiver}"] to {place}')
    return Note(note.kind, note.text, note.brief, note.subject, note.detail, answer, waiver)


def answer_with(note: Note, allows_line: str) -> str:
    """Return the answer to the doubt `note`, for a user who writes its waiver in `allows_line`."""
    if not note.waiver:
        return note.answer
    fix = note.answer.rpartition(_ACCEPT)[0].removesuffix(_OR)
    return _fix_or_accept(fix, allows_line.format(note.waiver))


def _fix_or_accept(fix: str, line: str) -> str:
    return f"{fix}{_OR}{_ACCEPT}{line}" if fix else f"{_ACCEPT}{line}"


def answered(note: Note, allows: Collection[str]) -> Note:
    """Return `note`, or the record of its acceptance if `allows` has its waiver."""
    # The side effect "state" covers each variable, such as "state:acks".
    is_of_state = note.waiver.startswith("state:") and "state" in allows
    if not note.waiver or not (note.waiver in allows or is_of_state):
        return note
    return Note(NoteKind.ACCEPTED, f"{note.text} ({note.waiver})", note.brief, note.subject)


def kind_of(text: str) -> NoteKind | None:
    """Return the `NoteKind` of `text`, or None if it is a plain `str` and not a `Note`."""
    return text.kind if isinstance(text, Note) else None


def as_notes(texts: Iterable[str], kind: NoteKind) -> tuple[Note, ...]:
    """Return `texts` as notes. A plain `str`, as a user's policy may give, is of this `kind`."""
    return tuple(each if isinstance(each, Note) else Note(kind, each) for each in texts)


def joined(gaps: Iterable[str]) -> str:
    """Join `gaps`, the descriptions of unexplored behavior, into one sorted text.

    Empty ones are skipped. The result is a `SAMPLED` note (only some values of random draws were
    tried) if all the others are.
    """
    found = sorted(filter(None, gaps))
    text = "; ".join(found)
    is_sampled = found and all(kind_of(each) is NoteKind.SAMPLED for each in found)
    return sampled(text) if is_sampled else text
