"""PySyncObj's Raft, with a journal in memory that stands for its `journalFile`."""

from unittest.mock import patch

from pysyncobj import SyncObj, SyncObjConf, replicated, syncobj
from pysyncobj.journal import MemoryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from happysim import ordered, suites
from happysim.sans_io import connect


class Lines(SyncObj):
    def __init__(self, name, peers, saved, send):
        self.journal, self.link = saved or MemoryJournal(), Transport(None, None, None)
        self.link.send = lambda node, message: send(node.id, message) or True
        # Compaction needs a dump file to survive a restart.
        conf = SyncObjConf(autoTick=False, pollerType="select", logCompactionMinTime=10**9)
        with patch.object(syncobj, "createJournal", lambda _: self.journal):
            super().__init__(Node(name), map(Node, peers), conf, transport=self.link)
        self.lines = []
        for peer in peers:
            self.link._onNodeConnected(Node(peer))

    @replicated
    def add(self, line):
        self.lines.append(line)


Server = connect(
    Lines,
    receive=lambda it, sender, message: it.link._onMessageReceived(Node(sender), message),
    after="doTick",
    tick="doTick",
    seconds=0.5,
    durable="journal",
)
suite = suites.replicated_log(
    Server,
    submit=lambda it, line: it._isLeader() and it.add(line),
    committed="impl.lines",
    term="impl.raftCurrentTerm",
    leads=lambda node: node.impl._isLeader(),
    network=ordered(),
)
