"""Client scripts as processes: how a generator takes one local step, on frozen values.

A script's state is the tuple of responses that it has received, and the generator is rebuilt by
replaying them. If the latest generator lacks only the last response, as in a single long run, it is
resumed instead.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import DeterminismError, HappysimError, ProtocolError, is_error
from happysim.model.adoption.id_watch import watching_ids
from happysim.model.caught_errors import watch_caught_errors
from happysim.model.commands import Rejected
from happysim.model.message import freeze_message
from happysim.model.script import (
    CHOOSE,
    Asked,
    Choose,
    LiveScript,
    Operation,
    Post,
    Request,
    Script,
    Sleep,
    TimedOut,
    continues_choosing,
    ending_of,
    sends_with_choices,
)
from happysim.model.send_log import UNASKED, Place, Sent
from happysim.model.site import Site
from happysim.model.tcp.notices import is_notice
from happysim.sandbox.determinism import run_shifted
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sandbox.suspect_state import SuspectState, texts_of
from happysim.step.local_step import (
    ADVICE,
    Event,
    Outcome,
    ScriptState,
    raised_in_script,
    response_parts,
)
from happysim.step.usage.advice import advice_for
from happysim.step.usage.exceptions import raise_if_misuse

_TIMED_OUT = freeze(TimedOut())
_INVOKE, _CHOOSE = Event("invoke"), Event("act", CHOOSE)
# How many steps of a script are repeated at the end of a search.
_CONFIRMED_STEPS = 8
# If its globals have changed, so many are repeated with each version of those.
_KEPT_STEPS = 200


class Step(NamedTuple):
    """Where a client script has paused after some responses.

    `asked` is what it yielded, or None if it has ended, and `number` numbers that request. `posted`
    has the one-way messages that it sent on the way there.
    """

    asked: Asked | None
    number: int
    posted: tuple[Request | Post, ...]


class Branch(NamedTuple):
    """The `options` that a script may take in its next choices, and the `event` that takes them.

    `choosing` is their text.
    """

    event: Event
    options: tuple[Frozen, ...]
    choosing: str


def catch_up(script: Script, answers: tuple[Frozen, ...], site: Site | None = None) -> LiveScript:
    """Start `script`, and replay its earlier `answers`."""
    live = LiveScript(script, site)
    live.start()
    for answer in answers:
        live.answer(thaw(answer))
    return live


@dataclass
class ScriptProcess:
    """The transition function of one client script: `events` lists its steps, `run` takes one."""

    script: Script
    site: Site

    def __post_init__(self) -> None:
        watch()
        watch_caught_errors()
        rebind_from(self.script.function)
        self._steps: dict[tuple[Frozen, ...], Step] = {}
        # The latest generator and its responses, for the first run and for the determinism check.
        self._latest: dict[bool, tuple[tuple[Frozen, ...], LiveScript]] = {}
        # The responses before each of the steps that `confirm_first_steps` repeats.
        self._first_steps: dict[tuple[Frozen, ...], None] = {}
        # The globals and closure variables that it names, once a search has begun.
        self._globals: SuspectState | None = None
        self._sandbox = RejectingSandbox(f"script {self.name}", self.site.allows)

    @property
    def name(self) -> str:
        return self.site.name

    def initial(self) -> ScriptState:
        return ScriptState()

    def events(self, state: ScriptState) -> Iterable[Event]:
        """Return the enabled events: the next request, choices, a wake-up, or a timeout."""
        step = self._checked_step(state.answers)
        if len(self._first_steps) < _KEPT_STEPS:
            self._first_steps[state.answers] = None
            if self._globals is not None:
                self._globals.note_version()
        if state.waiting:
            timed = isinstance(step.asked, Request) and step.asked.timeout_ns is not None
            return [Event("fire", "timeout")] if timed else []
        if isinstance(step.asked, Sleep):
            return [Event("fire", "sleep")]
        if isinstance(step.asked, Choose):
            return [*dict.fromkeys(each.event for each in self._branches(state.answers))]
        return [] if step.asked is None else [_INVOKE]

    def watch_globals(self, ownership: Ownership) -> None:
        """Record the variables that the script names, for `confirm_first_steps`."""
        if self._globals is None:
            self._globals = SuspectState.named_by([self.script.function], ownership)

    def confirm_first_steps(self) -> None:
        """Repeat the script's first steps, and raise `DeterminismError` if one differs now."""
        steps = list(self._first_steps)
        if self._globals is not None and (places := self._globals.changed_places()):
            suspect = f"probably in {texts_of(places)}"
            self._globals.repeat([partial(self._confirm_step, each, suspect) for each in steps])
        for answers in steps[:_CONFIRMED_STEPS]:
            try:
                self._checked_step(answers)
            except DeterminismError as error:
                raise self._outside_state_error("such as a global") from error

    def _confirm_step(self, answers: tuple[Frozen, ...], suspect: str) -> Exception | None:
        """Run the script from its start up to `answers`, and compare its next request."""
        self._close_second_run()
        try:
            again = self._replay(answers, is_again=True)
        except HappysimError as error:
            return error
        except Exception:
            return self._outside_state_error(suspect)
        finally:
            self._close_second_run()
        if self._content(again) == self._content(self._step(answers)):
            return None
        return self._outside_state_error(suspect)

    def _close_second_run(self) -> None:
        _, live = self._latest.pop(True, ((), None))
        if live is not None:
            live.close()

    def _outside_state_error(self, suspect: str) -> DeterminismError:
        return DeterminismError(
            f"script {self.name} made another request after other steps had run, so it depends on "
            f"state outside the script, {suspect}. The search cannot save or restore that state; "
            "keep it in a node, and call that"
        )

    def may_retry(self, state: ScriptState) -> bool:
        """Return whether the last call in `state` has failed, and the next one may repeat it."""
        answers = state.answers
        following = self._step(answers).asked
        for count in reversed(range(len(answers))):
            asked = self._step(answers[:count]).asked
            if isinstance(asked, Request):
                answer = thaw(answers[count])
                if not (answer is False or isinstance(answer, TimedOut | Rejected)):
                    return False
                if isinstance(following, Request):
                    return bool(following.message == asked.message)
                return following is not None
        return False

    def calls_sent(self, state: ScriptState) -> int:
        """Return the number of calls that the script has sent in `state`."""
        asked, number, _ = self._step(state.answers)
        return number - (isinstance(asked, Request) and not state.waiting)

    def _branches(
        self, answers: tuple[Frozen, ...], taken: tuple[Frozen, ...] = ()
    ) -> Iterator[Branch]:
        """Yield each way to make the choices that follow `answers` and the options `taken`."""
        asked = self._step((*answers, *taken)).asked
        assert isinstance(asked, Choose)
        for option in asked.frozen:
            options = (*taken, option)
            try:
                then, _, posted = self._step((*answers, *options))
            except (exception_or_panic(), SystemExit) as error:
                if is_error(error):
                    raise
                then, posted = None, ()  # The step of this branch reports the exception.
            if continues_choosing(then, posted, len(options)):
                yield from self._branches(answers, options)
            else:
                event = _INVOKE if sends_with_choices(then, posted) else _CHOOSE
                yield Branch(event, options, ", ".join(map(describe, options)))

    def waits_ns(self, state: ScriptState) -> tuple[int, int] | None:
        """Return the minimum and maximum duration of the current sleep or timeout, or None."""
        asked = self._step(state.answers).asked
        if isinstance(asked, Sleep):
            return asked.low_ns, asked.high_ns
        if state.waiting and isinstance(asked, Request) and asked.timeout_ns is not None:
            return asked.timeout_ns, asked.timeout_ns
        return None

    def _checked_step(self, answers: tuple[Frozen, ...]) -> Step:
        where = f"script {self.name}, after {len(answers)} answers"
        try:
            step = self._step(answers)
            again = run_shifted(lambda: self._replay(answers, is_again=True))
        except HappysimError:
            raise
        except (exception_or_panic(), SystemExit) as error:
            raise_if_misuse(f"script {self.name}", error)
            said = f"{type(error).__name__}: {error}{advice_for(error)}"
            raise ProtocolError(f"{where}: raised {said}") from error
        if self._content(step) != self._content(again):
            raise DeterminismError(f"{where}: its requests differ in two identical runs; {ADVICE}")
        return step

    def _step(self, answers: tuple[Frozen, ...]) -> Step:
        known = self._steps.get(answers)
        if known is None:
            known = self._steps[answers] = self._replay(answers)
        return known

    def _replay(self, answers: tuple[Frozen, ...], *, is_again: bool = False) -> Step:
        step: Step = self._sandbox.run(watching_ids, self.site, self._run_again, answers, is_again)
        return step

    def _run_again(self, answers: tuple[Frozen, ...], is_again: bool) -> Step:
        before, live = self._latest.pop(is_again, ((), None))
        # A state that waits has the responses of the one before it. Starting over for each would
        # make a long run quadratic.
        if live is None or not answers or before not in (answers, answers[:-1]):
            if live is not None:
                live.close()
            before, live = answers[:-1], catch_up(self.script, answers[:-1], self.site)
        if len(answers) > len(before):
            live.answer(thaw(answers[-1]))
        self._latest[is_again] = answers, live
        return Step(live.request, live.number, live.posted)

    def _content(self, step: Step) -> Frozen:
        """Return a frozen form of the script's pending request and one-way messages in `step`.

        It is for comparing two runs of the script, whose messages need not define `==`.
        """
        asked = step.asked
        if asked is None or isinstance(asked, Sleep | Choose):
            return asked, *map(self._sent, step.posted)
        timeout = asked.timeout_ns if isinstance(asked, Request) else None
        return self._sent(asked, step.number), timeout, *map(self._sent, step.posted)

    def _sent(
        self, asked: Request | Post, number: int | None = None
    ) -> tuple[str, Frozen, Operation | None]:
        """Return (receiver, frozen message, operation) for the script's message `asked`.

        `number` numbers the request. Without it, or for a `Post`, the operation is None: no
        response is expected.
        """
        if number is None or isinstance(asked, Post):
            where, operation = f"script {self.name}, a message to {asked.to}", None
        else:
            where, operation = f"script {self.name}, call {number}", Operation(self.name, number)
        sent = freeze_message(asked.message, where)
        self.site.check_receiver(asked.to, asked.message, where)
        if operation is not None or isinstance(asked, Post):
            self.log_send(asked)
        return asked.to, sent, operation

    def log_send(self, asked: Request | Post) -> None:
        """Add the script's message `asked` to its `SendLog`."""
        place = Place.NONE if isinstance(asked, Post) else Place.OPERATION
        self.site.send_log.sent.add(Sent(UNASKED, asked.to, type(asked.message), place))

    def crashes(self, state: ScriptState) -> Iterable[Event]:
        return []

    def run(self, state: ScriptState, event: Event) -> list[Outcome]:
        if event.kind != "deliver" and isinstance(self._step(state.answers).asked, Choose):
            branches = (each for each in self._branches(state.answers) if each.event == event)
            return [self._take(state, each)._replace(choosing=each.choosing) for each in branches]
        if event.kind == "invoke":
            step = self._step(state.answers)
            assert isinstance(step.asked, Request | Post)
            sent = self._sent(step.asked, step.number)
            if isinstance(step.asked, Post):
                return [self._resume(state, None, sends=(sent,))]
            waiting = ScriptState(state.answers, True)
            return [Outcome(waiting, (sent,), (("invoke", self.name, sent[1]),))]
        if event.kind == "fire":
            if event.what == "sleep":
                return [self._resume(state, None)]
            # The call may still take effect, but this client will not hear of it.
            return [self._resume(state, _TIMED_OUT, records=(("abandon", self.name, None),))]
        if is_notice(event.what):
            return [Outcome(state)]
        number, value = response_parts(event.what)
        if not state.waiting or number != self._step(state.answers).number:
            return [Outcome(state)]
        ending = ending_of(thaw(value))
        return [self._resume(state, value, records=((ending, self.name, value),))]

    def _take(self, state: ScriptState, branch: Branch) -> Outcome:
        answers = (*state.answers, *branch.options)
        if branch.event == _CHOOSE:
            return self._resume(ScriptState(answers[:-1]), answers[-1])
        return self.run(ScriptState(answers), _INVOKE)[0]

    def answers_in(self, state: ScriptState, event: Event, choosing: str) -> tuple[Frozen, ...]:
        """Return the frozen values that the script's `yield`s give if `event` resumes it.

        Those are the response, `TimedOut`, the options whose text is `choosing`, or else None.
        """
        if event.kind == "deliver":
            return (response_parts(event.what)[1],)
        if not choosing:
            return (_TIMED_OUT if event.what == "timeout" else None,)
        branch = next(each for each in self._branches(state.answers) if each.choosing == choosing)
        if branch.event == _CHOOSE:
            return branch.options
        is_post = isinstance(self._step((*state.answers, *branch.options)).asked, Post)
        return (*branch.options, None) if is_post else branch.options

    def _resume(
        self,
        state: ScriptState,
        value: Frozen,
        sends: tuple[tuple[str, Frozen, Operation | None], ...] = (),
        records: tuple[tuple[str, str, Frozen], ...] = (),
    ) -> Outcome:
        """Resume the script, with `value` as the result of its `yield`, and return the outcome.

        That has `sends`, the history `records`, and any one-way messages that the script posts.
        """
        answers = (*state.answers, value)
        try:
            asked, number, posted = self._step(answers)
        except (exception_or_panic(), SystemExit) as error:
            if is_error(error):
                raise
            return Outcome(None, sends, raised=raised_in_script(self.name, error))
        if isinstance(asked, Request | Post):
            self._sent(asked, number)  # report an invalid request as an error of this step
        return Outcome(ScriptState(answers, False), (*sends, *map(self._sent, posted)), records)
