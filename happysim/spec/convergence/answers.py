"""What a continuation says about a state, and the notes on a pass that follow from that."""

from __future__ import annotations

import enum
from collections import Counter

from happysim.content.plain_text import count_of
from happysim.model.note import Note, assumption, vacuous


class Answer(enum.Enum):
    """The result for one state. Each value completes a sentence of a note."""

    AGREES = "the replicas agree, and the run stops or repeats"
    HELD = "the replicas were equal for many rounds, but may not stay so"
    FAILS = "the run reaches a dead state"
    SKIPPED = "a fault or a client's call remained"
    READS_CLOCK = (
        "a handler that updates= does not name reads its clock; "
        "@leads_to(..., fair=eventual_synchrony()) can check such replicas"
    )
    KEEPS_CHANGING = (
        "the values kept changing; name each action, timer or client that writes with updates="
    )
    RAISES = "a handler raised an exception on the way"
    RULED_OUT = "they diverge in a run that `assuming` rules out"
    NOT_YET = "they diverge in a run that ignores all delays, which virtual time may rule out"
    UNCLEAR = "they still differed after many rounds, but may yet agree"

    @property
    def passes(self) -> bool:
        """True if the replicas were seen to agree."""
        return self in (Answer.AGREES, Answer.HELD)

    @property
    def needs_more_rounds(self) -> bool:
        """True if a run has used up its rounds, which is costly."""
        return self in (Answer.UNCLEAR, Answer.KEEPS_CHANGING)

    @property
    def is_undecided(self) -> bool:
        """True if such a state forbids any proof."""
        return not self.passes and self not in (Answer.FAILS, Answer.SKIPPED)


# How many states had each answer, by the name of the property.
Answers = Counter[tuple[str, Answer]]


def undecided_text(count: int, answer: Answer) -> str:
    """Say that `count` states are undecided, mostly with `answer`."""
    states = count_of(count, "state")
    return f"no lasting agreement was seen from at least {states}: {answer.value}"


def answers_on(name: str, answers: Answers) -> Counter[Answer]:
    """Return the counts of `answers` for the property `name`, in a fixed order."""
    return +Counter({answer: answers[name, answer] for answer in Answer})


def why_undecided(counts: Counter[Answer]) -> str:
    """Return why states with these `counts` of answers are not a proof, or ""."""
    undecided = Counter({answer: counts[answer] for answer in counts if answer.is_undecided})
    if undecided:
        [(commonest, _)] = undecided.most_common(1)
        return undecided_text(undecided.total(), commonest)
    if set(counts) == {Answer.SKIPPED}:
        return f"no state could be checked, because {Answer.SKIPPED.value} in each"
    return ""


def notes_on(answers: Answers) -> list[Note]:
    """Return a note for each property with undecided `answers`. Its `detail` is `Answer`."""
    notes = []
    for name in sorted({name for name, _ in answers}):
        counts = answers_on(name, answers)
        why = why_undecided(counts)
        if not why:
            continue
        # A run in virtual time takes the steps that read a clock, and is checked after them.
        causes = {answer for answer in counts if answer.is_undecided}
        is_checked_later = causes == {Answer.READS_CLOCK} and any(it.passes for it in counts)
        make_note = assumption if is_checked_later else vacuous
        notes.append(make_note(f"{name}: {why}", "some states are undecided", name, Answer))
    return notes
