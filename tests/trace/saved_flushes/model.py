from happysim import Faults, World, step_always
from happysim.sans_io import connect


class Disk:
    def __init__(self):
        self.begun = 0
        self.ended = 0


class Store:
    def __init__(self, name, peers, send, saved, sync):
        self.disk = saved or Disk()
        self.peers = peers
        self.send = send
        self.sync = sync

    def boot(self):
        for peer in self.peers:
            self.send(peer, "hello")
        self.disk.begun += 1
        self.sync()
        self.disk.ended += 1
        self.sync()

    def receive(self, sender, message): ...


def store():
    kind = connect(Store, durable="disk", start="boot", receive="receive")
    faults = Faults(crashes=2, crashable=["a"], unsynced_loss=True, partial_sends=1)
    return World.of(kind("a"), kind("b"), faults=faults)


@step_always(store)
def has_a_disk_after_each_step(before, after):
    return after["a"].saved is not None
