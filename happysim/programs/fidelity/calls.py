"""The status of each public call of `os`, `time`, `socket` and `multiprocessing` in a program.

It covers Linux and all supported versions of Python; `tests/programs/test_call_table.py` fails if
a version has a call that is missing. `shims/unemulated.py` rejects the calls in `UNEMULATED`.
"""

from happysim.programs.fidelity import system
from happysim.programs.fidelity.behavior import Table

OS, TIME, SOCKET, SOCKET_METHODS, MULTIPROCESSING = Table(), Table(), Table(), Table(), Table()
# By the `module` or `module:class` that has the calls.
TABLES = {
    "os": OS,
    "time": TIME,
    "socket": SOCKET,
    "socket:socket": SOCKET_METHODS,
    "multiprocessing": MULTIPROCESSING,
}
_TEST = "tests/programs/differential/test_process_calls.py::test_a_call_behaves_as_the_real_one"

# -- os ------------------------------------------------------------------------------------------

OS.append(system.CALLS)
OS.exact("Calls made of those on files", _TEST, "fdopen makedirs removedirs renames walk fwalk")
OS.exact(
    "Settings and queries of the run's own process",
    _TEST,
    "getenv getenvb get_exec_path umask sched_yield register_at_fork getpid getloadavg urandom "
    "getrandom",
)
BY_PROCESS_ID = OS.exact(
    "Queries about a process, which may be given by the program's own id",
    _TEST,
    "getpgid getsid getpriority sched_getaffinity sched_getparam sched_getscheduler "
    "sched_rr_get_interval",
)
OS.approximated(
    system.CALL.title,
    system.CALL.waiver,
    system.CALL.brief,
    system.CALL.text,
    "chown fchown lchown lchmod closerange fchdir fpathconf statvfs fstatvfs get_terminal_size "
    "ttyname posix_fadvise posix_fallocate preadv pwritev",
)
OS.harmless(
    "Pure functions",
    "fsdecode fsencode fspath strerror major minor makedev waitstatus_to_exitcode WCOREDUMP "
    "WEXITSTATUS WIFCONTINUED WIFEXITED WIFSIGNALED WIFSTOPPED WSTOPSIG WTERMSIG",
)
OS.harmless(
    "Facts about the machine and the user, which no run can change",
    "confstr sysconf uname cpu_count process_cpu_count ctermid getlogin getuid geteuid getgid "
    "getegid getresuid getresgid getgroups getgrouplist getpgrp sched_get_priority_max "
    "sched_get_priority_min",
)
OS.rejected(
    "What the virtual disk lacks",
    "mock that call",
    "mkfifo mknod getxattr setxattr removexattr pathconf chflags lchflags chroot splice",
)
OS.rejected("The real environment", "change os.environ", "putenv unsetenv", allows="files")
OS.exact(
    "Ending the program at once",
    "tests/programs/shims/test_exits.py::test_an_exit_leaves_the_file_that_a_real_one_does",
    "abort",
)
OS.rejected(
    "Copying or replacing the checker",
    "use subprocess",
    "fork forkpty execl execle execlp execlpe execv execve execvp execvpe",
)
OS.rejected(
    "Other processes",
    "use another program()",
    "system popen posix_spawn posix_spawnp spawnl spawnle spawnlp spawnlpe spawnv spawnve spawnvp "
    "spawnvpe kill killpg",
    allows="processes",
)
OS.rejected("The parent process", "pass the program an id", "getppid", allows="processes")
OS.rejected("The times of the process", "use time.process_time()", "times", allows="processes")
_CHILDREN = OS.rejected(
    "Waiting for a child",
    "the children of this process are the checker's; use another program()",
    "wait wait3 wait4 waitid waitpid pidfd_open",
    allows="processes",
)
_OF_PROCESS = OS.rejected(
    "The identity, session and priority of the process",
    "that would change the checker's own process; skip or mock that call",
    "setuid seteuid setreuid setresuid setgid setegid setregid setresgid setgroups initgroups "
    "setsid setpgid setpgrp nice setpriority sched_setaffinity sched_setparam sched_setscheduler "
    "setns unshare login_tty tcsetpgrp",
)
_KERNEL_OBJECTS = OS.rejected(
    "Descriptors whose state is in the kernel",
    "no run can save or restore what the kernel holds for it; use a pipe, a socket pair, a "
    "temporary file or a timer of asyncio",
    "eventfd eventfd_read eventfd_write memfd_create openpty posix_openpt grantpt unlockpt ptsname "
    "tcgetpgrp timerfd_create timerfd_gettime timerfd_gettime_ns timerfd_settime "
    "timerfd_settime_ns",
    allows="files processes",
)
_RELOAD = OS.rejected(
    "Reading the real environment again",
    "each run has its own os.environ, which is always up to date; skip that call",
    "reload_environ",
)

# -- time ----------------------------------------------------------------------------------------

TIME.exact(
    "Clocks, which are virtual, and the time zone",
    _TEST,
    "time time_ns monotonic monotonic_ns perf_counter perf_counter_ns process_time process_time_ns "
    "thread_time thread_time_ns clock_gettime clock_gettime_ns sleep gmtime localtime ctime "
    "asctime strftime mktime tzset",
)
TIME.harmless("Parsing, and the resolution of clocks", "strptime clock_getres get_clock_info")
_SET_CLOCK = TIME.rejected(
    "Setting a clock",
    "that would set the machine's clock; skip or mock that call",
    "clock_settime clock_settime_ns",
)
_THREAD_CLOCK = TIME.rejected(
    "The clock of another thread",
    "the ids of a program's threads are virtual; use time.thread_time()",
    "pthread_getcpuclockid",
)

# -- socket --------------------------------------------------------------------------------------

SOCKET.exact(
    "Sockets, their descriptors, and the names of the world's programs",
    _TEST,
    "socketpair create_connection create_server has_dualstack_ipv6 fromfd dup close recv_fds "
    "getaddrinfo getnameinfo gethostname gethostbyname gethostbyname_ex gethostbyaddr getfqdn "
    "getdefaulttimeout setdefaulttimeout",
)
SOCKET.harmless(
    "Pure functions, and the machine's tables",
    "CMSG_LEN CMSG_SPACE htonl htons ntohl ntohs inet_aton inet_ntoa inet_ntop inet_pton "
    "getprotobyname getservbyname getservbyport if_indextoname if_nameindex if_nametoindex",
)
SOCKET.rejected("Ancillary data", "mock that call", "send_fds")
_HOST_NAME = SOCKET.rejected(
    "Renaming the machine", "a program's host name is the name given to program()", "sethostname"
)

SOCKET_METHODS.exact(
    "Streams and datagrams",
    _TEST,
    "bind listen accept connect connect_ex shutdown close detach dup fileno makefile getsockname "
    "getpeername getsockopt setsockopt gettimeout settimeout getblocking setblocking "
    "get_inheritable set_inheritable recv recv_into recvfrom recvfrom_into recvmsg recvmsg_into "
    "send sendall sendto sendmsg sendfile",
)
SOCKET_METHODS.rejected("The kernel's cryptography", "mock that call", "sendmsg_afalg")

# -- multiprocessing -----------------------------------------------------------------------------

MULTIPROCESSING.exact(
    "Locks, pipes and queues between the threads of one program",
    _TEST,
    "Lock RLock Semaphore BoundedSemaphore Condition Event Pipe Queue SimpleQueue JoinableQueue",
)
MULTIPROCESSING.exact(
    "The run's own start method and children",
    _TEST,
    "get_context get_start_method set_start_method active_children parent_process",
)
MULTIPROCESSING.harmless(
    "Queries, logging, and settings for children",
    "cpu_count current_process get_all_start_methods freeze_support get_logger log_to_stderr "
    "allow_connection_pickling set_executable set_forkserver_preload",
)
MULTIPROCESSING.rejected(
    "Shared memory",
    "use a plain object, or threading.Barrier",
    "Value Array RawValue RawArray Barrier",
    allows="files",
)
MULTIPROCESSING.rejected(
    "Other processes", "use another program()", "Process Pool Manager", allows="processes"
)

# By module: the rejected calls that no other shim or interceptor sees.
UNEMULATED = {
    "os": (_CHILDREN, _OF_PROCESS, _KERNEL_OBJECTS, _RELOAD),
    "time": (_SET_CLOCK, _THREAD_CLOCK),
    "socket": (_HOST_NAME,),
}
