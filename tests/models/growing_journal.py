"""A journal whose users append many lines between two of its slow backups."""

from happysim import Node, Timing, World, action, message, on


@message
class Backup:
    lines: tuple[int, ...]


class Journal(Node):
    batch: int = 1
    lines: list[int] = []

    def on_start(self, host):
        host.set_timer("back up", seconds=600)

    def grow(self):
        self.lines += [0] * self.batch

    @on.timer("back up")
    def back_up(self, host):
        host.send("archive", Backup(tuple(self.lines)))
        host.set_timer("back up", seconds=600)


class WithUsers(Journal):
    @action
    def append(self, host):
        self.grow()


class WithClock(Journal):
    def on_start(self, host):
        super().on_start(host)
        host.set_timer("append", seconds=0.01)

    @on.timer("append")
    def append(self, host):
        self.grow()
        host.set_timer("append", seconds=0.01)


class Archive(Node):
    lines: tuple[int, ...] = ()

    @on(Backup)
    def store(self, host, sender, backup):
        self.lines = max(self.lines, backup.lines)


def journal(batch=1, has_users=True, is_timed=False):
    kind = WithUsers if has_users else WithClock
    timing = Timing(latency=(0.001, 0.01)) if is_timed else None
    return World.of(kind("journal", batch=batch), Archive("archive"), timing=timing)
