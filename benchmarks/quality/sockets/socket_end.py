"""A process with plain loopback sockets, which closes each at its first error. It has no happysim.

It reads `[method, *arguments]` of `End` from stdin, and answers with the events that it has seen.
A message is a line with the number of its socket and a label. A clean close says goodbye first,
because the sockets of a killed process also end with a FIN.
"""

import errno
import json
import select
import socket
import struct
import sys
from contextlib import suppress

GOODBYE = "goodbye"
# A padded message does not fit the receiver's buffer, so the rest waits in the sender's kernel.
RECEIVE_BYTES = 2048
PADDING_BYTES = 5000
SEND_BYTES = 1 << 20


def new_socket():
    made = socket.socket()
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BYTES)
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return made


class Stream:
    def __init__(self, order, made=None, number=0):
        self.order = order
        self.socket = made
        self.number = number
        self.is_used = False
        self.received = b""
        self.unsent = b""


class End:
    def __init__(self):
        self.events = []
        self.streams = []
        self.listener = None

    def start(self, port, peer_port, habits):
        for made in (self.listener, *(stream.socket for stream in self.streams)):
            if made is not None:
                made.close()
        self.peer = ("127.0.0.1", peer_port)
        self.habits = habits
        self.streams = []
        self.count = 0
        self.newest = Stream(0)
        self.listener = new_socket()
        self.listener.bind(("127.0.0.1", port))
        self.listener.listen(128)
        self.listener.setblocking(False)

    def send(self, label, is_padded, next_number):
        if self.newest not in self.streams:
            if "dials" not in self.habits:
                return
            self._use(self._add(None, next_number))
            self._note("dialled")
        self._note("act", command=["send", label])
        self._write(self.newest, label, is_padded)

    def read(self, pick, reply):
        """Read one message, if there is one, from the readable socket at the fraction `pick`."""
        self.poll()
        streams = {stream.socket: stream for stream in self.streams if stream.socket is not None}
        readable, _, _ = select.select(list(streams), [], [], 0)
        if not readable:
            return
        stream = streams[readable[int(pick * len(readable))]]
        if not self._read_line(stream):
            return
        number, label = stream.received.decode().split()
        stream.received = b""
        stream.number = int(number)
        if label == GOODBYE:
            self._end(stream, "closed")
            return
        self._use(stream)
        self._note(
            "data", label=label, connection=stream.number, command=reply and ["reply", reply]
        )
        if reply:
            self._write(stream, reply)

    def poll(self):
        """Accept new sockets, and dial again."""
        with suppress(BlockingIOError):
            while True:
                stream = self._add(self.listener.accept()[0], 0)
                if "uses accepted" in self.habits:
                    self._use(stream)
        if self.newest in self.streams and self.newest.socket is None:
            self._flush(self.newest)

    def wait(self, count):
        """Wait until this end has `count` sockets, and all are readable."""
        while len(self.streams) < count:
            select.select([self.listener], [], [])
            self.poll()
        for stream in self.streams:
            select.select([stream.socket], [], [])

    def close(self):
        stream = self.newest
        if stream in self.streams and stream.socket is not None:
            self._note("act", command=["close", ""])
            stream.is_used = False
            self._write(stream, GOODBYE)
            if stream in self.streams:
                self._end(stream, "closed")

    def reset(self, pick):
        streams = [stream for stream in self.streams if stream.socket is not None]
        if streams:
            stream = streams[int(pick * len(streams))]
            stream.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._note("act", cause="RST")
            self._end(stream, "lost")

    def _add(self, made, number):
        self.count += 1
        self.streams.append(Stream(self.count, made, number))
        return self.streams[-1]

    def _use(self, stream):
        stream.is_used = True
        if stream.order > self.newest.order:
            self.newest = stream

    def _read_line(self, stream):
        try:
            while not stream.received.endswith(b"\n"):
                # Later messages must stay unread in the kernel.
                data = stream.socket.recv(SEND_BYTES, socket.MSG_PEEK | socket.MSG_DONTWAIT)
                if not data:
                    self._end(stream, "lost", "EOF")
                    return False
                stream.received += stream.socket.recv(data.find(b"\n") + 1 or len(data))
        except BlockingIOError:
            return False
        except ConnectionError as error:
            self._end(stream, "lost", errno.errorcode[error.errno])
            return False
        return True

    def _write(self, stream, label, is_padded=False):
        line = f"{stream.number} {label}".ljust(PADDING_BYTES if is_padded else 0)
        stream.unsent += f"{line}\n".encode()
        self._flush(stream)

    def _flush(self, stream):
        try:
            if stream.socket is None:
                stream.socket = new_socket()
                stream.socket.connect(self.peer)
            stream.socket.sendall(stream.unsent)
            stream.unsent = b""
        except ConnectionError as error:
            if error.errno == errno.ECONNREFUSED and "redials" in self.habits:
                stream.socket.close()
                stream.socket = None
            else:
                self._end(stream, "lost", errno.errorcode[error.errno])

    def _end(self, stream, kind, cause=""):
        stream.socket.close()
        self.streams.remove(stream)
        if stream.is_used:
            self._note(kind, connection=stream.number, cause=cause)

    def _note(self, kind, **fields):
        self.events.append({"kind": kind, **fields})


if __name__ == "__main__":
    end = End()
    for method, *arguments in map(json.loads, sys.stdin):
        getattr(end, method)(*arguments)
        sys.stdout.write(json.dumps(end.events) + "\n")
        sys.stdout.flush()
        end.events.clear()
