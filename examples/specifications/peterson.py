"""Peterson's algorithm implements a lock for two processes.

After Peterson and Lock in tlaplus/Examples (locks_auxiliary_vars), by Jarod Differdange. Each
process has a program counter, as in PlusCal.
"""

from happysim import Host, Node, World, action, always
from happysim.specifications import refines

PROCESSES = (0, 1)


def after(label: str, labels: list[str]) -> str:
    return labels[(labels.index(label) + 1) % len(labels)]


class Lock(Node):
    pc: list[str] = ["idle", "idle"]
    is_held: bool = False

    @action(over=PROCESSES, when=lambda self, p: self.pc[p] != "wait" or not self.is_held)
    def step(self, host: Host, p: int) -> None:
        if self.pc[p] in ("wait", "exit"):
            self.is_held = self.pc[p] == "wait"
        self.pc[p] = after(self.pc[p], ["idle", "wait", "critical", "exit"])


def lock() -> World:
    return World.of(Lock("lock"))


class Peterson(Node):
    pc: list[str] = ["idle", "idle"]
    wants: list[bool] = [False, False]
    turn: int = 0

    def can_step(self, p: int) -> bool:
        return self.pc[p] != "wait" or not self.wants[1 - p] or self.turn == p

    @action(over=PROCESSES, when=can_step)
    def step(self, host: Host, p: int) -> None:
        if self.pc[p] in ("announce", "exit"):
            self.wants[p] = self.pc[p] == "announce"
        elif self.pc[p] == "defer":
            self.turn = 1 - p
        self.pc[p] = after(self.pc[p], ["idle", "announce", "defer", "wait", "critical", "exit"])


def peterson() -> World:
    return World.of(Peterson("memory"))


@always(peterson)
def mutual_exclusion(world: World) -> bool:
    return not {*world["memory"].pc} <= {"critical", "exit"}


@refines(peterson, lock)
def is_a_lock(world: World) -> Lock:
    pc = ["wait" if label in ("announce", "defer") else label for label in world["memory"].pc]
    return Lock("lock", pc, is_held="critical" in pc or "exit" in pc)
