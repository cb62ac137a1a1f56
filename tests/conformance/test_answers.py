"""Logs of models whose nodes call each other."""

import pytest

from happysim import Node, World, action, remote
from happysim.logs import LogError, check_log, log_mapping


class Busy(Exception): ...


class Lock(Node):
    token: int = 0

    @remote(raises=Busy)
    def acquire(self, host):
        if self.token == 2:
            raise Busy
        self.token += 1
        return self.token


class Client(Node):
    tokens: tuple[int, ...] = ()

    @action
    async def ask(self, host):
        try:
            self.tokens = (await host.call("lock", Lock.acquire()),)
        except Busy:
            self.tokens = ()

    @action
    def ask_later(self, host):
        host.start(self.ask(host))


def service():
    return World.of(Lock("lock"), Client("a"))


def checked(*lines, unlogged=("ask", "acquire")):
    return check_log(
        log_mapping(service, unlogged=unlogged), [{"node": "a", **line} for line in lines]
    )


def returns(token, **more):
    return {"name": "acquire.returns", "arguments": {"result": token}, **more}


RAISES = {"name": "acquire.raises", "arguments": {"error": "Busy()"}}


def test_a_wrong_result_or_exception_is_a_mismatch():
    assert checked(returns(1), returns(2), RAISES).holds
    assert checked(returns(1), returns(1)).broken
    assert checked(returns(1), RAISES).broken


def test_a_misspelt_answer_is_an_error_that_offers_the_answers():
    with pytest.raises(LogError, match=r"acquire, acquire.raises, acquire.returns, ask"):
        checked({"name": "aquire.returns"})


def test_an_answer_may_be_unlogged():
    unlogged = ("acquire", "acquire.returns")
    assert checked({"name": "ask"}, {"name": "ask"}, unlogged=unlogged).holds


def test_a_started_handler_begins_without_a_line():
    assert checked({"name": "ask_later"}, returns(1), unlogged="acquire").holds
