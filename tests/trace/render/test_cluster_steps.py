"""The report of a simulated cluster shows its calls, and the cause of the violation."""

from __future__ import annotations

import asyncio
import copy
import re
import socket
import textwrap
import time
import xmlrpc.client
import xmlrpc.server
from dataclasses import replace

import pytest

from happysim import (
    Crash,
    Faults,
    Link,
    World,
    always,
    at,
    check,
    constant,
    program,
    rpc,
    show,
    shrink,
    simulated,
    suites,
)
from happysim.faults import Clog, Degrade
from happysim.invariants import single_leader_per_term
from happysim.programs.states.instance import Instance
from happysim.search.shrinking.deadline import TOO_COSTLY
from happysim.search.verdict_run import run_of
from happysim.trace.render import cluster_steps
from happysim.trace.render.diagram import diagram
from happysim.trace.render.outline import outline_of
from happysim.trace.render.server_values import _new_part, accessor_changes
from tests.programs.states.test_unhashed_cache import calls_of
from tests.support.golden import assert_golden


class Voter:
    term, leads = 1, False

    def __init__(self, other, patience):
        self.other, self.patience = other, patience

    async def run(self):
        rpc.serve(self)
        for beat in range(self.patience):
            await rpc.call(self.other, "ping", beat)
            await asyncio.sleep(0.2)
        try:
            await rpc.call(self.other, "vote", term=self.term, timeout=0.5)
        except TimeoutError:
            self.leads = True
        await asyncio.Event().wait()

    def ping(self, beat):
        return beat

    async def vote(self, term):
        await asyncio.sleep(1)
        return False


def voters(patience=6):
    return World.of(program("a", Voter("b", patience)), program("b", Voter("a", patience + 3)))


def report(prop):
    verdict = check(prop, by=simulated(until=8, runs=1))
    assert verdict.broken
    text = show(verdict, width=80)
    assert len(text.splitlines()) <= 80
    assert not {"Segment", "acknowledgement", "\\x"} & {*text.replace("(", " ").split()}
    return " ".join(text.replace("│", " ").split())


def test_a_long_run_shows_the_calls_timeouts_and_values_that_matter() -> None:
    text = report(single_leader_per_term(voters, term="app.term", leads="app.leads"))
    assert text.count("leads = True") == 2
    assert "vote(term=1)" in text
    assert "vote() to b times out after 0.5 s" in text
    assert "vote() to a times out after 0.5 s" in text


def test_the_changes_that_a_property_reads_and_their_causes_rank_first() -> None:
    prop = single_leader_per_term(voters, term="app.term", leads="app.leads")
    run = run_of(check(prop.over(voters, patience=1), by=simulated(until=8, runs=1)))
    lines = []
    # Without a property that reads values, as for one of the history, any change may be the cause.
    for known in (run, replace(run, judged=None)):
        ranked = outline_of(known, prop).ranked
        lines += textwrap.wrap(f"ranked: {ranked}", 80)
        lines.append(diagram(known, width=80, shown=set(ranked[:12]), brief=()))
    assert_golden("cluster", "\n".join(lines))


def test_an_accessor_that_reads_no_plain_value_shows_its_result() -> None:
    def leads(each):
        return copy.deepcopy(each.app).leads

    text = report(single_leader_per_term(voters, term="app.term", leads=leads))
    assert text.count("leads = True") == 2


def serve_xml():
    server = xmlrpc.server.SimpleXMLRPCServer(("", 80), logRequests=False)
    server.register_function(lambda key, value: value + 1, "put")
    server.serve_forever()


def ask_xml():
    time.sleep(0.1)
    return max(xmlrpc.client.ServerProxy("http://server").put("k", each) for each in range(5))


def test_xmlrpc_over_http_shows_its_method_arguments_and_result() -> None:
    @always(lambda: World.of(program("server", serve_xml), program("client", ask_xml)))
    def never_ends(world):
        return not world["client"].is_done

    text = report(never_ends)
    assert "POST /RPC2 put('k', 4)" in text
    assert "200 OK returns 5" in text


def test_a_long_diagram_of_a_search_leaves_out_what_tasks_do() -> None:
    class Counter:
        count = 0

        async def run(self):
            for _ in range(30):
                await asyncio.gather(*(self.add(each) for each in range(4)))
                await asyncio.sleep(1)

        async def add(self, number):
            self.count += number
            setattr(self, f"last_{number}", self.count)

    def counting():
        return World.of(program("a", Counter()))

    text = show(check(always(counting)(lambda world: world["a"].app.count < 180)), width=80)
    assert "abridged" in text
    assert len(text.splitlines()) < 100


class Asker:
    has_acted = False

    async def run(self):
        rpc.serve(self)
        calls = (rpc.call("b", each, timeout=2) for each in ("ask", "chatter"))
        await asyncio.gather(*calls, return_exceptions=True)
        self.has_acted = True

    def hear(self, number): ...


class Answerer:
    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def ask(self):
        return "decisive"

    async def chatter(self):
        for number in range(60):
            await asyncio.sleep(0.03)
            rpc.send("a", "hear", number)


@pytest.mark.slow
def test_a_timeout_comes_with_the_reply_that_it_acts_on_and_gaps_are_counted() -> None:
    @always(lambda: World.of(program("a", Asker()), program("b", Answerer())))
    def never_acts(world):
        return not world["a"].app.has_acted

    text = report(never_acts)
    assert "ask returns 'decisive'" in text
    assert re.search(r"… \d+ steps", text)


def test_a_degraded_link_and_the_signals_between_programs_are_named():
    def listens():
        with socket.create_server(("", 80)):
            time.sleep(5)

    def pair():
        return World.of(
            program("a", listens), program("b", lambda: time.sleep(1)), faults=Faults(crashes=1)
        )

    faults = [at(0.1, Degrade(Link(constant(0.02)), "a", "b")), at(0.2, Crash("a"), lasting=0.1)]
    lasts = always(pair)(lambda world: not world["b"].is_done)
    text = show(check(lasts, by=simulated(until=2, faults=faults, runs=1)), fold=False)
    assert "link a -> b degraded" in text
    assert "is back" in text
    assert "b''" not in text


def test_equal_arrivals_in_one_step_are_counted() -> None:
    assert cluster_steps._joined(["is back", "is back", "ping"]) == "is back (2 times); ping"


class Beater:
    term = 0
    leads = False

    async def run(self, peer):
        rpc.serve(self)
        for beat in range(24):
            await asyncio.sleep(0.25)
            rpc.send(peer, "hear", "rare" if beat == 5 else "usual")
        self.leads = True
        await asyncio.Event().wait()

    def hear(self, word): ...


def test_every_fault_is_drawn_and_a_message_only_if_it_is_new_on_its_link():
    @always(lambda: World.of(program("a", Beater(), "b"), program("b", Beater(), "a")))
    def never_leads(world):
        return not world["a"].app.leads

    faults = [at(0.1 + number / 4, Clog("a", "b"), lasting=0.01) for number in range(14)]
    text = show(check(never_leads, by=simulated(until=8, faults=faults, runs=1)), width=80)
    assert len(re.findall(r"\d clog a -> b", text)) == 14
    assert len(re.findall(r"\d hear\('rare'\)", text)) == 2
    assert len(re.findall(r"\d hear\('usual'\)", text)) == 2


def test_more_faults_than_a_diagram_has_lines_are_all_drawn():
    @always(lambda: World.of(program("a", Beater(), "b"), program("b", Beater(), "a")))
    def never_leads(world):
        return not world["a"].app.leads

    faults = [at(0.1 + number / 10, Clog("a", "b"), lasting=0.01) for number in range(55)]
    text = show(check(never_leads, by=simulated(until=8, faults=faults, runs=1)), width=80)
    assert len(re.findall(r"\d clog a -> b", text)) == 55
    assert len(re.findall(r"\d release a -> b", text)) == 55
    assert "leads = True" in text


class Usurper(Beater):
    async def run(self, peer):
        await asyncio.sleep(0.1)
        self.term = 7
        await asyncio.sleep(0.1)
        self.term = 8
        self.leads = True
        await asyncio.Event().wait()


def test_an_accessor_of_a_suite_is_drawn_also_where_the_property_does_not_read_it():
    prop = next(member for member in usurpers() if "per_term[random_faults]" in member.name)
    changes = cluster_steps.cluster_of(run_of(check(prop))).changes
    assert ("term", "7") in [change[1:] for step in changes.values() for change in step]


def test_a_long_log_shows_its_end():
    log = [("put", number) for number in range(9)]
    assert _new_part(repr(log[:-1]), repr(log)) == "[..., ('put', 7), ('put', 8)]"


def usurpers():
    return suites.leader_election(
        lambda name, peers: program(name, Usurper(), peers[0]), leads="app.leads", term="app.term"
    )


def test_the_replay_that_saves_a_run_has_read_its_accessors(monkeypatch):
    prop = next(member for member in usurpers() if "per_term[random_faults]" in member.name)
    run = run_of(check(prop))
    starts = calls_of(monkeypatch, Instance, "__init__")
    assert accessor_changes(run)
    assert not starts


def test_a_check_leaves_a_costly_run_to_the_shrink_command(monkeypatch):
    verdict = check(next(member for member in usurpers() if "per_term[openings]" in member.name))
    assert TOO_COSTLY not in shrink(verdict, quick=True).notes
    monkeypatch.setattr("happysim.trace.timed.shrink._CANDIDATES_MIN", 10**9)
    left = shrink(verdict, quick=True)
    assert left.schedule == verdict.schedule
    assert TOO_COSTLY in left.notes
    assert TOO_COSTLY not in shrink(verdict).notes
