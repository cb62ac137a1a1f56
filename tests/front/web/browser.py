"""What the browser's tests of a run's page and of the explorer share."""

from __future__ import annotations

from typing import Any

NAMES = [
    "O'Brien",
    'say"hi',
    "<b>x</b>",
    "__proto__",
    "constructor",
    "null",
    "a&at=1#%41+",
    "back\\slash",
    "東京都千代田区",
    "Москва",
]
# Each node votes once, in the order of `NAMES`. The last one may vote for itself.
TOWN = f"""
from happysim import Node, World, always, message, on

NAMES = {NAMES!r}

@message
class Turn:
    after: str

class Voter(Node):
    voted_for: str = ""

    def on_start(self, host):
        if self.name == NAMES[0]:
            host.send(self.name, Turn(""))

    @on(Turn)
    def vote(self, host, sender, turn):
        self.voted_for = host.choose(["nobody", self.name])
        if self.name != NAMES[-1]:
            host.send(NAMES[NAMES.index(self.name) + 1], Turn(self.name))

def town():
    return World.of(*map(Voter, NAMES))

@always(town)
def the_last_is_modest(world):
    return world[NAMES[-1]].voted_for != NAMES[-1] or f"it chose {{NAMES[-1]!r}}"
"""


def check_focus_after_unfolding(page: Any) -> None:
    """Open the last fold by keyboard. The focus must go through its steps, with a ring."""
    fold = page.locator(".fold").last
    first = int(fold.evaluate("row => row.previousSibling.firstChild.textContent")) + 1
    fold.focus()
    for key, step in ("Enter", first), ("Tab", first + 1):
        page.keyboard.press(key)
        assert page.locator(":focus-visible > .number").all_inner_texts() == [str(step)]
        ring = page.evaluate("getComputedStyle(document.activeElement).outlineStyle")
        assert ring == "solid"
    page.keyboard.press("Enter")
    page.wait_for_selector(f".chosen:focus-visible > .number:text-is('{first + 1}')")
