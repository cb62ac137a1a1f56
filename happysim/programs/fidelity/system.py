"""Which behaviors of sockets, files and sets are exact (as on Linux), approximated or rejected."""

from happysim.programs.fidelity.behavior import Table

SOCKETS = Table()
FILES = Table()
PYTHON = Table()
_FOLDER = "tests/programs/differential"
_PROBES = f"{_FOLDER}/test_network_probes.py::test_a_probe_has_the_outcomes_of_stock_python"

SOCKETS.exact("TCP, UDP and Unix sockets: connecting, reading, writing, closing, resets", _PROBES)
SOCKETS.exact("`select`, `poll`, level-triggered `epoll`, and asyncio's transports", _PROBES)
SOCKETS.exact("TLS within one program, except that it does not encrypt", _PROBES)
OPTIONS = SOCKETS.exact(
    "Options",
    f"{_FOLDER}/test_calls.py::test_exact_socket_options_behave_as_real_ones",
    "SO_REUSEADDR SO_LINGER SO_KEEPALIVE TCP_NODELAY TCP_KEEPIDLE TCP_KEEPINTVL TCP_KEEPCNT "
    "IPV6_V6ONLY",
)
SOCKETS.exact(
    "HTTP and WebSockets of an ASGI app",
    f"{_FOLDER}/test_asgi_probes.py::test_a_probe_has_the_outcomes_of_uvicorn",
)
LONG_SEGMENT = SOCKETS.sampled(
    "A partial read of a long TCP segment",
    "few cuts of long segments",
    "a segment of over {} bytes was split at only a few positions; for a proof without partial "
    "reads, write program(..., cuts=0)",
)
TIME_WAIT = SOCKETS.approximated(
    "Binding a port again without `SO_REUSEADDR`",
    "time-wait",
    "no TIME_WAIT",
    "a port was bound again at once; without SO_REUSEADDR on both sockets, a connection in "
    "TIME_WAIT makes that fail for a minute",
)
BACKLOG = SOCKETS.approximated(
    "More waiting connections than the backlog",
    "backlog",
    "no limit on the backlog",
    "more connections waited than the backlog of their listener, and none was held up",
)
DATAGRAM_BUFFER = SOCKETS.approximated(
    "A burst of datagrams that may fill 208 KiB",
    "datagram-buffers",
    "no overflow of datagram buffers",
    "enough datagrams came at once to overflow a receive buffer, and none was dropped",
)
STREAM_BUFFER = SOCKETS.approximated(
    "A full stream, unless the program sets `window=`",
    "stream-buffers",
    "one size of socket buffers",
    "a writer had to wait for a full socket buffer, whose real size varies; choose one with "
    "program(..., window=...)",
)
UNIX_BUFFER = SOCKETS.approximated(
    "Over 200 unread writes, or 208 KiB, on a Unix stream",
    "unix-buffers",
    "larger Unix socket buffers",
    "a Unix socket took more unread writes than Linux may buffer, and its writer did not wait",
)
KEEPALIVE = SOCKETS.approximated(
    "`SO_KEEPALIVE` with `partitions`",
    "keepalive",
    "no TCP keepalive",
    "TCP keepalive did not end a connection during a partition",
)
TCP_DEADLINE = SOCKETS.approximated(
    "A short `TCP_USER_TIMEOUT` or keepalive in `suites.server_lock`",
    "tcp-deadlines",
    "TCP's deadlines not checked",
    "TCP_USER_TIMEOUT and keepalive are not emulated, so it was not checked that a worker with "
    "such a deadline stops holding after a cut, or that a server with one frees the lock",
)
ADDRESSES = SOCKETS.approximated(
    "Binding to one of several addresses, and mixing IPv4 and IPv6",
    "addresses",
    "one address per program",
    "a socket was reached by its port alone, whatever its address and IP version",
)
CERTIFICATES = SOCKETS.approximated(
    "TLS between programs, or without its certificate files",
    "certificates",
    "no certificate checks",
    "TLS did not encrypt the data, and no certificate was checked",
)
DESCRIPTORS = SOCKETS.approximated(
    "Over 1,000 sockets or open files",
    "descriptors",
    "no limit on descriptors",
    "a program had over 1,000 descriptors open, and no limit applied",
)
TUNING = SOCKETS.ignored(
    "Options that tune the speed, or only permit more, as `SO_REUSEADDR` does for datagrams",
    "{} ignored",
    "the socket option {} had no effect",
    "SO_SNDBUF SO_RCVBUF SO_PRIORITY SO_BROADCAST SO_REUSEPORT TCP_CORK TCP_QUICKACK TCP_FASTOPEN "
    "TCP_CONGESTION TCP_NOTSENT_LOWAT IP_TOS IPV6_TCLASS",
)
OPTION = SOCKETS.approximated(
    "Any other option, and `MSG_MORE` for datagrams",
    "socket-option:{}",
    "{} ignored",
    "the socket option {} had no effect",
)
SOCKETS.rejected("Other hosts, and subprocesses", "use another `program`")
SOCKETS.rejected("Raw sockets, multicast, ancillary data and other flags", "mock that call")
SOCKETS.rejected("`SO_RCVTIMEO` and `SO_SNDTIMEO`", "use `settimeout`")
SOCKETS.rejected("`EPOLLET`, `EPOLLONESHOT` and `kqueue`", "use level-triggered polling")

FILES.exact(
    "`open`, `pathlib`, `shutil` and `tempfile`",
    f"{_FOLDER}/test_files.py::test_file_operations_do_what_real_ones_do_and_leave_those_alone",
)
CALLS = FILES.exact(
    "Calls of `os` and `fcntl`",
    f"{_FOLDER}/test_calls.py::test_exact_file_calls_behave_as_real_ones",
    "open close read readinto readv pread write writev pwrite lseek fsync fdatasync truncate "
    "sync ftruncate sendfile copy_file_range stat lstat fstat access listdir scandir mkdir rmdir "
    "unlink remove rename replace link symlink readlink chmod fchmod utime listxattr chdir getcwd "
    "getcwdb pipe pipe2 dup dup2 isatty device_encoding get_blocking set_blocking get_inheritable "
    "set_inheritable flock lockf fcntl",
)
FILES.exact(
    "SQLite, which is the real library",
    f"{_FOLDER}/test_sqlite.py::test_statements_succeed_wait_and_fail_as_real_ones_do",
)
LISTING = FILES.sampled(
    "An unsorted listing with over two entries, or two different ones in a run",
    "two orders of folder listings",
    "folders were only listed in ascending and descending order, all alike",
)
UNSYNCED_NAMES = FILES.sampled(
    "Many changes of names without a sync of their folder, under `unsynced_loss`",
    "few undone names",
    "a crash undid only the last {} unsynced changes of names; for a proof, sync their folder",
)
UNSYNCED_WRITES = FILES.sampled(
    "Many writes to different sectors of a file without a sync, under `unsynced_loss`",
    "few reordered writes",
    "a crash lost only some subsets of the unsynced writes to a file; for a proof, sync it more "
    "often",
)
SHARED = FILES.approximated(
    "A path that one program changes and another uses",
    "own-folders",
    "no shared files",
    "programs used the same path, but did not see each other's changes; make them threads of one "
    "program",
)
TIMES = FILES.approximated(
    "The times of a file that was written, in code that reads them",
    "file-times",
    "exact file times",
    "files got the exact virtual time; the kernel's clock for files may lag by some milliseconds",
)
INODES = FILES.approximated(
    "The inode of a new file, in code that reads `st_ino`",
    "inodes",
    "made-up inode numbers",
    "the inode number of a new file followed from its path, and not from the deleted files",
)
LAYOUT = FILES.approximated(
    "What depends on the file system, in code that reads it (`st_nlink` only of a folder)",
    "os:{}",
    "made-up {}",
    "the {} of a file did not come from a real file system",
    "st_blocks st_blksize st_dev st_nlink",
)
CALL = FILES.approximated(
    "Any other call, such as `statvfs` or `chown`",
    "os:{}",
    "os.{}()",
    "os.{}() ran on the virtual disk, but is not known to behave as on a real one",
)
FILES.rejected("`mmap`, FIFOs, devices, extended attributes and `ioctl`", "mock that call")
FILES.rejected("dbm in C, and a virtual file in `io.FileIO` or an extension", "use `open`")
FILES.rejected("Over 16 KiB unread in a pipe", "use a queue or a socket pair")

SET_ORDER = PYTHON.sampled(
    "The order of a set of strings or objects",
    "few orders of sets",
    "not all orders of a set were tried ({})",
)
OTHER_IDS = PYTHON.sampled(
    "The `id` of several objects",
    "one id for each object",
    "ids only counted up, but Python's have any order, and reuse those of freed objects ({}); "
    'if nothing depends on that, pass allows=["chance"]',
)
COLLECTED_CYCLES = PYTHON.sampled(
    "`gc.collect` in a marked test, if warnings are errors",
    "finalizers in cycles",
    "errors of the finalizers that gc.collect() ran were not checked ({})",
)
SKIPPED_EMIT = PYTHON.sampled(
    "Your `emit` of a stream handler that needs more than data and a text stream",
    "emit was skipped",
    "{}.emit() was not called, because it might write to a real file",
)
EMPTY_LOG = FILES.sampled(
    "A log file beside code that lists folders, or calls `tell` or `fstat`",
    "empty log files",
    "log files got no records and did not rotate, which the code may see",
)
RENAME_BY_SOURCE = FILES.sampled(
    "A rename between folders, if the source is synced first",
    "renames saved by their source",
    "a rename between folders counted as saved when its source was synced; sync the target first",
)
