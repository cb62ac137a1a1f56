"""The chosen bound grows towards missing evidence, and is offered only once it has that."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, always, check, explore, message, on
from happysim.front.cli import main
from happysim.front.reporting.state_growth import proved_bound_in
from happysim.invariants import agreement, single_leader_per_term
from happysim.proofs import bounded_proof_of, state_sets
from happysim.search.runs.work import SECOND
from happysim.search.state_sets import prover
from happysim.search.state_sets.provers import Provers
from happysim.spec.scenario import Bounds
from tests.support.kernels import one_kernel
from tests.support.provers import without_proof_for_all_values

pytestmark = one_kernel


def after_bounds(prop, count):
    return report_after_bounds(prop, count)[prop]


def report_after_bounds(prop, count):
    """Return the report on `prop` once the search has finished `count` bounds."""
    finished = []
    widen = prover.Prover._widen

    def counting(self, widening, proved, cuts, limits):
        if limits not in finished:
            finished.append(limits)
        widen(self, widening, proved, cuts, limits)

    def is_full(self):
        return len(finished) >= count or self.work > SECOND

    with pytest.MonkeyPatch.context() as patch:
        without_proof_for_all_values(patch)
        patch.setattr(prover, "_WORK_BEFORE_EVIDENCE", 0)
        patch.setattr(prover.Prover, "_widen", counting)
        patch.setattr(prover.Prover, "is_full", property(is_full))
        return explore(prop.scenario, prop, by=state_sets())


def is_up(world):
    return world["a"].is_up


@message
class Claim:
    term: int


class Member(Node):
    ticks: int
    elapsed: int = 0
    term: int = 0
    leads: bool = False

    @action
    def tick(self, host):
        self.elapsed = (self.elapsed + 1) % self.ticks
        if self.elapsed == 0:
            self.term += 1
            self.leads = self.name == "ab"[self.term % 2]
            host.broadcast(Claim(self.term))

    @on(Claim)
    def follow(self, host, sender, claim):
        if claim.term > self.term:
            self.term = claim.term
            self.leads = False


def members(ticks):
    return World.of(Member("a", ticks), Member("b", ticks))


def test_a_bound_without_a_handler_names_it_and_is_not_offered():
    verdict = after_bounds(always(members, ticks=10)(is_up), 1)
    assert bounded_proof_of(verdict) is None
    assert "(every `elapsed` is at most 1), in which Member.follow never ran" in verdict.notes[0]


def test_a_timeout_in_ticks_is_admitted_at_once_and_alone():
    verdict = after_bounds(always(members, ticks=10)(is_up), 2)
    assert bounded_proof_of(verdict).text.startswith("every `term` is at most 1, but")


def test_a_bound_is_offered_once_it_has_a_second_leader():
    prop = single_leader_per_term(members, term="term", leads="leads", ticks=1)
    assert "no second leader" in after_bounds(prop, 1).notes[0]
    assert bounded_proof_of(after_bounds(prop, 2)).text == "every `term` is at most 2"


class Register(Node):
    value: int = 0
    version: int = 0

    @action(over=(1, 2, 30))
    def write(self, host, value):
        self.value = value
        self.version += 1


def test_a_written_value_is_not_cut():
    verdict = after_bounds(always(lambda: World.of(Register("a")))(is_up), 2)
    assert bounded_proof_of(verdict).text.startswith("every `version` is at most 1, but")


class Counters(Node):
    most: int | None = None
    left: int = 0
    right: int = 0

    @action(when=lambda self: self.left != self.most)
    def go_left(self, host):
        self.left += 1

    @action(when=lambda self: self.right != self.most)
    def go_right(self, host):
        self.right += 1


class Closing(Counters):
    @action(when=lambda self: self.left == 3)
    def close(self, host):
        self.left = 0


def test_a_bound_without_an_action_says_so_and_has_no_hint():
    prop = always(lambda: World.of(Closing("a", most=3)))(is_up)
    report = report_after_bounds(prop, 1)
    assert "but Closing.close never ran" in bounded_proof_of(report[prop]).text
    assert not proved_bound_in(report)


class Staged(Node):
    """Each stage takes one of 6 moves, and any other move starts again. So the last is rare."""

    rounds: int = 0
    stage: int = 0

    @action(over=range(6))
    def move(self, host, number):
        self.stage = self.stage + 1 if number == self.stage < 4 else 0
        self.rounds += self.stage == 0


class Locker(Node):
    rounds: int = 0
    held: list[str] = []

    @action
    def lock(self, host):
        self.held = [*self.held, "table"] if len(self.held) < 3 else []
        self.rounds += not self.held


class Queue(Node):
    """Most of its steps empty it, so random runs keep it short."""

    jobs: list[str] = []

    @action(over=range(12))
    def work(self, host, number):
        self.jobs = [] if number else [*self.jobs, "job"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "reached"), [(Staged, "`stage` to 4"), (Locker, "`held` to 3 items")]
)
def test_a_bound_that_cuts_a_finite_field_says_so_and_has_no_hint(kind, reached):
    prop = always(lambda: World.of(kind("a")))(is_up)
    report = report_after_bounds(prop, 1)
    assert bounded_proof_of(report[prop]).text.endswith(f", but runs take {reached}")
    assert not proved_bound_in(report)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Counters, Queue])
def test_a_bound_that_cuts_only_endless_fields_has_a_hint(kind):
    assert proved_bound_in(report_after_bounds(always(lambda: World.of(kind("a")))(is_up), 3))


def test_a_bound_has_a_hint_once_it_has_all_of_a_finite_field():
    prop = always(lambda: World.of(Locker("a")))(is_up)
    hint = proved_bound_in(report_after_bounds(prop, 7))
    assert "each.rounds <=" in hint
    assert "held" not in hint


def test_fields_are_raised_in_turn():
    verdict = after_bounds(always(lambda: World.of(Counters("a")))(is_up), 4)
    text = bounded_proof_of(verdict).text
    assert sorted(filter(str.isdigit, text.split())) == ["2", "3"]


def test_only_the_first_raise_of_each_of_several_limits_is_worth_the_whole_budget():
    prop = always(lambda: World.of(Counters("a")))(is_up)
    search = prover.Prover(prop.scenario, [prop], Bounds())
    worths = [search.worth_of_next_bound() for _ in Provers(search).advance(SECOND // 200)]
    assert worths[0] == 1
    assert worths[-1] == 1 / 4


def test_fields_that_stop_growing_need_not_be_raised_step_by_step():
    assert after_bounds(always(lambda: World.of(Counters("a", most=9)))(is_up), 6).holds


@message
class Beat: ...


class Miscounter(Node):
    """Waits for two claims from its only peer, which sends one. Its heartbeats pile up."""

    claims: int = 0
    is_due: bool = False

    def on_start(self, host):
        host.broadcast(Claim(0))

    @action(when=lambda self: self.name == "a")
    def tick(self, host):
        self.is_due = not self.is_due
        if self.is_due:
            host.broadcast(Beat())

    @on(Beat)
    def hear(self, host, sender, beat):
        self.is_due = not self.is_due

    @on(Claim)
    def count(self, host, sender, claim):
        self.claims = min(2, self.claims + 1)

    @property
    def decided(self):
        return "x" if self.claims == 2 else None


def test_a_witness_that_only_a_repeated_message_reaches_is_missing():
    prop = agreement(lambda: World.of(Miscounter("a"), Miscounter("b")), decided="decided")
    verdict = check(prop, by=state_sets())
    assert verdict.withheld.holds
    assert any("no node ever decided" in doubt for doubt in verdict.doubts)


TALKER = """
from happysim import Node, World, action, always

class Talker(Node):
    text: str = ""

    @action(over=["a", "b"])
    def talk(self, host, letter):
        self.text += letter

@always(lambda: World.of(Talker("a"), Talker("b")))
def is_polite(world):
    return "!" not in world["a"].text
"""


@pytest.mark.slow
def test_verbose_output_says_why_a_sample_has_no_proof(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "talker.py").write_text(TALKER)
    main(["check", "talker.py", "--budget", "0.5", "--workers", "1", "-v"])
    output = " ".join(capsys.readouterr().out.split())
    assert output.count("; even the smallest bound takes longer;") == 1
