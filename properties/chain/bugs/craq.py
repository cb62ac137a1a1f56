"""Buggy variants of CRAQ. Each class overrides the method that contains its one bug."""

from __future__ import annotations

from typing import Any

from happysim import Host, Operation, must_break
from happysim.protocols.chain import AskVersion, ChainServer, Entry, Query, Version
from properties.chain import craq
from properties.chain import craq_simulation as chain_craq_simulation
from properties.chain import safety as chain
from properties.support.sizes import slow


class KeepsDirtyKeys(ChainServer):
    """Tracks dirty keys instead of dirty versions, so the first commit cleans a key."""

    dirty: set[Any] = set()

    def apply(self, entry: Entry) -> None:
        super().apply(entry)
        self.dirty.add(self.machine.key(entry.command))

    def settle(self, host: Host, number: int) -> None:
        for entry in self.sent:
            if entry.number <= number:
                self.dirty.discard(self.machine.key(entry.command))
        super().settle(host, number)

    def is_dirty(self, command: Any) -> bool:
        return self.machine.key(command) in self.dirty


class LooksForOneKey(ChainServer):
    """Ignores uncommitted commands that affect all keys when it checks whether a key is dirty."""

    def is_dirty(self, command: Any) -> bool:
        key = self.machine.key(command)
        return any(self.machine.key(each.command) == key for each in self.sent)


class ChecksThenReads(ChainServer):
    """Checks that a key is clean in one step, and reads its latest version in a later one."""

    def answer_clean(self, host: Host, asked: Operation, command: Any) -> None:
        self.asking[asked] = command
        host.send(self.name, Version(0, command, asked))

    def state_at(self, number: int) -> Any:
        return super().state_at(number) if number else self.state


class AsksTheTailAndReadsItsOwn(ChainServer):
    """Asks the tail for the committed version, but responds with its own latest one."""

    def state_at(self, number: int) -> Any:
        return self.state


class SaysWhatItHasHeard(ChainServer):
    """Asks its successor, not the tail, what is committed, and reports its own latest version."""

    def tell_version(self, host: Host, server: str, request: AskVersion) -> None:
        host.reply(Version(self.last, request.command, request.operation))

    def query(self, host: Host, client: str, request: Query) -> None:
        asked = host.operation
        if asked is None or self.is_tail or not self.is_dirty(request.command):
            super().query(host, client, request)
        else:
            self.asking[asked] = request.command
            host.send(self.chain.after(self.name) or self.name, AskVersion(request.command, asked))


class AsksOnce(ChainServer):
    """Never resends `AskVersion`, so a query blocks forever if that message is lost."""

    def resend(self, host: Host) -> None:
        if self.acked < self.last or self.stable < self.last:
            self.catch_up(host)
            self.advance(host)


class AnswersByTheLeaseOfTheTail(ChainServer):
    """Serves a query from the tail's version without checking its own lease."""

    def answer_version(self, host: Host, tail: str, version: Version) -> None:
        if self.asking.pop(version.operation, None) is not None:
            _, result = self.machine.apply(self.state_at(version.number), version.command)
            host.respond(result, to=version.operation)
        self.advance(host)


class AnswersWhenTakenOut(ChainServer):
    """Still serves its pending queries after it has been removed from the chain."""

    def send_away(self, host: Host) -> None:
        pass


the_first_commit_cleans_two_versions = slow(
    must_break(craq.clean_keys_are_committed.over(craq.two_writes, kind=KeepsDirtyKeys))
)
a_read_goes_back_behind_two_writes = must_break(
    craq.linearizable.over(craq.two_writes, kind=KeepsDirtyKeys)
)
a_version_of_all_keys_is_overlooked = must_break(
    craq.clean_keys_are_committed.over(craq.all_keys_at_once, kind=LooksForOneKey)
)
a_clean_check_comes_too_early = slow(
    must_break(craq.linearizable.over(craq.two_writes, kind=ChecksThenReads))
)
a_dirty_version_is_answered = must_break(
    craq.linearizable.over(craq.two_writes, kind=AsksTheTailAndReadsItsOwn)
)
a_middle_server_speaks_for_the_tail = slow(
    must_break(craq.linearizable.over(craq.reads_down_the_chain, kind=SaysWhatItHasHeard))
)
a_lost_question_hangs_a_read = must_break(
    chain.retransmission.over(craq.a_dirty_read_at_the_end, kind=AsksOnce)
)
a_removed_server_serves_an_uncommitted_write = slow(
    must_break(craq.linearizable.over(craq.a_reader_is_taken_out, kind=AnswersWhenTakenOut))
)
a_removed_server_serves_a_stale_read = slow(
    must_break(
        chain_craq_simulation.a_removed_server_is_silent.over(
            chain_craq_simulation.a_server_is_cut_off, kind=AnswersByTheLeaseOfTheTail
        )
    )
)
