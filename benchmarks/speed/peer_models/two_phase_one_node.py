"""Two-phase commit as one node, in the two usual spellings, for `benchmarks/speed/peers.py one-node`.

    python two_phase_one_node.py lists 8          prints the number of states

`lists` has an entry for each manager in each field. `messages` has one set of all messages that
were sent, as in TLA+ and in Stateright's example.
"""

from __future__ import annotations

import sys
from typing import Any

from happysim import Host, Node, World, action, always, bfs, explore


def lists(each: range) -> type[Node]:
    """Return the model that has only lists, for the managers `each`."""

    class System(Node):
        state: list[str] = ["working"] * len(each)
        sent: list[bool] = [False] * len(each)
        noted: list[bool] = [False] * len(each)
        decision: str = ""

        def is_working(self, i: int) -> bool:
            return self.state[i] == "working"

        def may_decide(self, outcome: str) -> bool:
            return not self.decision and (outcome == "aborted" or all(self.noted))

        @action(over=each, when=is_working)
        def prepare(self, host: Host, i: int) -> None:
            self.state[i], self.sent[i] = "prepared", True

        @action(over=each, when=is_working)
        def choose_to_abort(self, host: Host, i: int) -> None:
            self.state[i] = "aborted"

        @action(over=each, when=lambda self, i: not self.decision and self.sent[i])
        def note(self, host: Host, i: int) -> None:
            self.noted[i] = True

        @action(over=["committed", "aborted"], when=may_decide)
        def decide(self, host: Host, outcome: str) -> None:
            self.decision = outcome

        @action(over=each, when=lambda self: self.decision != "")
        def learn(self, host: Host, i: int) -> None:
            self.state[i] = self.decision

    return System


def messages(each: range) -> type[Node]:
    """Return the model that has one set of messages, for the managers `each`."""

    class System(Node):
        state: list[str] = ["working"] * len(each)
        coordinator: str = "init"
        noted: set[int] = set()
        sent: set[Any] = set()

        def is_working(self, i: int) -> bool:
            return self.state[i] == "working"

        def may_note(self, i: int) -> bool:
            return self.coordinator == "init" and ("prepared", i) in self.sent

        @action(over=each, when=is_working)
        def prepare(self, host: Host, i: int) -> None:
            self.state[i] = "prepared"
            self.sent.add(("prepared", i))

        @action(over=each, when=is_working)
        def choose_to_abort(self, host: Host, i: int) -> None:
            self.state[i] = "aborted"

        @action(over=each, when=may_note)
        def note(self, host: Host, i: int) -> None:
            self.noted.add(i)

        @action(when=lambda self: self.coordinator == "init" and len(self.noted) == len(each))
        def commit(self, host: Host) -> None:
            self.coordinator = "committed"
            self.sent.add("commit")

        @action(when=lambda self: self.coordinator == "init")
        def abort(self, host: Host) -> None:
            self.coordinator = "aborted"
            self.sent.add("abort")

        @action(over=each, when=lambda self: "commit" in self.sent)
        def receive_commit(self, host: Host, i: int) -> None:
            self.state[i] = "committed"

        @action(over=each, when=lambda self: "abort" in self.sent)
        def receive_abort(self, host: Host, i: int) -> None:
            self.state[i] = "aborted"

    return System


def main() -> None:
    """Search the model that the command line names."""
    system = {"lists": lists, "messages": messages}[sys.argv[1]](range(int(sys.argv[2])))

    @always(lambda: World.of(system("system")))
    def managers_agree(world: World) -> bool:
        return not {"committed", "aborted"} <= set(world["system"].state)

    report = explore(managers_agree.scenario, managers_agree, by=bfs())
    assert report[managers_agree].holds, report
    print(report.worlds)


if __name__ == "__main__":
    main()
