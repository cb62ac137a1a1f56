"""Devices that sync a tree of folders through a journal. Writes have no limit, and many choices.

A device applies all moves in the order of their stamps, and skips one that would close a cycle
(Kleppmann et al., 2021). After some polls without news it takes its moves for final, and folds them
into a base. A move with an older stamp may still be on another device, and then comes too late.
"""

from happysim import Node, World, action, message, on
from happysim.invariants import converges

ROOT = "/"
# The polls without news, and without a write, after which a device folds its moves.
QUIET_POLLS = 4


@message
class Move:
    stamp: tuple[int, str]
    folder: str
    parent: str


@message
class Poll:
    moves: frozenset[Move]


@message
class News:
    moves: frozenset[Move]


class Journal(Node):
    unread: dict[str, frozenset[Move]] = {"laptop": frozenset(), "phone": frozenset()}

    @on(Poll)
    def exchange(self, host, sender, poll):
        host.reply(News(self.unread[sender]))
        for device in self.unread:
            self.unread[device] |= poll.moves
        self.unread[sender] = frozenset()


def is_inside(parents, folder, ancestor):
    while folder not in (ancestor, ROOT):
        folder = parents.get(folder, ROOT)
    return folder == ancestor


class Device(Node):
    base: dict[str, str] = {"mail": ROOT, "music": ROOT}
    moves: frozenset[Move] = frozenset()
    unsent: frozenset[Move] = frozenset()
    clock: int = 0
    quiet_polls: int = 0

    def on_start(self, host):
        host.set_timer("poll", seconds=1)

    def tree(self):
        parents = dict(self.base)
        for move in sorted(self.moves, key=lambda move: move.stamp):
            if not is_inside(parents, move.parent, move.folder):
                parents[move.folder] = move.parent
        return parents

    def folders(self):
        return sorted({*self.base, *(move.folder for move in self.moves)})

    def parents(self):
        return [ROOT, *self.folders()]

    def place(self, folder, parent):
        self.clock += 1
        move = Move((self.clock, self.name), folder, parent)
        self.moves |= {move}
        self.unsent |= {move}
        self.quiet_polls = 0

    @action(over=parents)
    def create(self, host, parent):
        self.place(f"{self.name}{self.clock}", parent)

    @action(over=folders)
    def move(self, host, folder):
        self.place(folder, host.choose([other for other in self.parents() if other != folder]))

    @on.timer("poll")
    def poll(self, host):
        host.send("journal", Poll(self.unsent))
        self.unsent = frozenset()

    @on(News)
    def merge(self, host, sender, news):
        self.moves |= news.moves
        self.clock = max([self.clock, *(move.stamp[0] for move in news.moves)])
        self.quiet_polls = 0 if news.moves or not self.moves else self.quiet_polls + 1
        if self.quiet_polls == QUIET_POLLS:
            self.base = self.tree()
            self.moves = frozenset()
            self.quiet_polls = 0
        host.set_timer("poll", seconds=1)


def devices():
    return World.of(Journal("journal"), Device("laptop"), Device("phone"))


trees_converge = converges(devices, value="tree", updates=["create", "move"])
