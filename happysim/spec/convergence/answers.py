"""What a continuation says about a state, and the notes on a pass that follow from that."""

from __future__ import annotations

import enum
from collections import Counter
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.note import Note, assumption, doubt, vacuous


class Answer(enum.Enum):
    """The result for one state. Each value completes a sentence of a note."""

    AGREES = "the replicas agree, and the run stops or repeats"
    HELD = "the replicas were equal for many rounds, but may not stay so"
    WERE_EQUAL = "the replicas were equal at one moment"
    FAILS = "the run reaches a dead state"
    SKIPPED = "a fault or a client's call remained"
    READS_CLOCK = (
        "a handler that updates= does not name reads its clock; "
        "@leads_to(..., fair=eventual_synchrony()) can check such replicas"
    )
    KEEPS_CHANGING = "the values kept changing; name each step or client that writes with updates="
    RAISES = "a handler raised an exception on the way"
    NEEDS_WRITE = "they stay different without a step that may be a write"
    UNDONE = "the replicas become equal, but do not stay so"
    UNFINISHED = "they stay different, but a writer may have stopped in the middle of a write"
    UNCOMPARED = "the values differ in a part that their == ignores"
    RULED_OUT = "`assuming` rules out a delivery or the end of a fault on the way"
    READS_HISTORY = "`assuming` reads the history, which the run to an agreement does not keep"
    OTHER_TIMING = (
        "they agreed only in a run that ignores the timing; "
        "eventually_always can show a timed run in which they never do"
    )
    NOT_YET = "they diverge in a run that ignores all delays, which virtual time may rule out"
    UNCLEAR = (
        "they still differed after many rounds, but may yet agree; "
        "if a repair waits for many ticks, shorten that period"
    )

    @property
    def passes(self) -> bool:
        """True if the replicas were seen to agree."""
        return self in (Answer.AGREES, Answer.HELD, Answer.WERE_EQUAL)

    @property
    def needs_more_rounds(self) -> bool:
        """True if a run has used up its rounds, which is costly."""
        return self in (Answer.UNCLEAR, Answer.KEEPS_CHANGING, Answer.NEEDS_WRITE, Answer.UNDONE)

    @property
    def is_undecided(self) -> bool:
        """True if such a state forbids any proof."""
        return not self.passes and self not in (Answer.FAILS, Answer.SKIPPED)


class Counted(NamedTuple):
    """The `answer` of the property `name` for a state. `why` completes a sentence of a note.

    `waiver` is the word of `allows=` that accepts it, if that is not the usual one.
    """

    name: str
    answer: Answer
    why: str
    waiver: str = ""


# How many states had each answer.
Answers = Counter[Counted]


def why_undecided(name: str, answers: Answers) -> str:
    """Return why the `answers` of the property `name` are not a proof, or ""."""
    own = [counted for counted in +answers if counted.name == name]
    undecided = [counted for counted in own if counted.answer.is_undecided]
    if undecided:
        states = count_of(sum(answers[counted] for counted in undecided), "state")
        why = _commonest(undecided, answers).why
        return f"no lasting agreement was seen from at least {states}: {why}"
    if {counted.answer for counted in own} == {Answer.SKIPPED}:
        return f"no state could be checked, because {Answer.SKIPPED.value} in each"
    return ""


def _commonest(among: list[Counted], answers: Answers) -> Counted:
    # Ties go by the text, because the order of the counts depends on the workers.
    return min(among, key=lambda counted: (-answers[counted], counted.why))


def notes_on(answers: Answers) -> list[Note]:
    """Return a note for each property with undecided `answers`. Its `detail` is their cause."""
    notes = []
    for name in sorted({counted.name for counted in answers}):
        why = why_undecided(name, answers)
        if not why:
            continue
        own = [counted for counted in +answers if counted.name == name]
        seen = {counted.answer for counted in own}
        undecided = [counted for counted in own if counted.answer.is_undecided]
        cause = _commonest(undecided or own, answers)
        # A run in virtual time takes the steps that read a clock, and is checked after them.
        causes = {counted.answer for counted in undecided}
        is_checked_later = causes == {Answer.READS_CLOCK} and any(it.passes for it in seen)
        make_note = assumption if is_checked_later else vacuous
        note = make_note(f"{name}: {why}", "some states are undecided", name, cause.answer)
        waiver = cause.waiver or waiver_for(name)
        notes.append(note if is_checked_later else doubt(note, waiver=waiver))
    return notes


def waiver_for(name: str) -> str:
    """Return the word of `allows=` that accepts the undecided states of the property `name`."""
    return f"maybe-diverged:{name}"
