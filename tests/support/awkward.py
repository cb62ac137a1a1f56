"""A model whose names, values and reasons mean something in JSON, Mermaid, DOT or HTML."""

from __future__ import annotations

import enum
from collections import deque
from decimal import Decimal
from typing import Any

from happysim import Faults, Node, World, action, always, message, on

TEXT = 'a"b\\n\n; #35; <b>&amp; %% end \x1b[0m `x` $$y$$ é \ud800 style x:#f;'
NAMES = ("end", '#a"<b>;%%\\')


class Role(enum.Enum):
    LEADER = 1


@message
class Say:
    text: str


@message
class Tagged:
    tag: str
    value: int


class Talker(Node):
    other: str
    heard: Any = None

    @action(when=lambda self: self.name == "end" and self.heard is None)
    def say(self, host):
        self.heard = False
        host.send(self.other, Say(TEXT))

    @on(Say)
    def hear(self, host, sender, say):
        self.heard = {
            "text": say.text,
            "numbers": [2**70, -1, True, float("nan")],
            (1, None): {1.5},
            "others": deque([b"\xff", Role.LEADER, Decimal("1.0"), Tagged("t", 1)]),
        }


def talkers() -> World:
    return World.of(Talker(*NAMES), Talker(*NAMES[::-1]), faults=Faults(drops=1))


@always(talkers)
def nothing_is_heard(world):
    return not world[NAMES[1]].heard or TEXT
