"""The command line: `happysim COMMAND`; `happysim --help` lists the commands.

Exit codes: 0 passed, 1 failed, 2 bad usage or bad input, 3 inconclusive.
"""

from __future__ import annotations

import argparse
import atexit
import faulthandler
import gc
import glob
import io
import sys
from collections.abc import Collection, Sequence
from typing import Any, NoReturn

from happysim._command_start import interruptible
from happysim._lazy import imported
from happysim.front.discovery.import_path import SettingsError, add_pythonpath
from happysim.front.options import BAD_INPUT, EXIT_CODES
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.json_output import Document, reserved_stdout
from happysim.front.reporting.output_errors import WatchedOutput, replace_closed_stderr
from happysim.front.reporting.plain_console import PlainConsole
from happysim.front.reporting.results import ResultStatus
from happysim.front.wrong_commands import with_help_as_option, wrong_arguments, wrong_command
from happysim.sandbox import exits
from happysim.sandbox.debugger import DebuggerQuit
from happysim.sandbox.intercept import log_clocks
from happysim.sandbox.signals import sigterm_as_ctrl_c

# The line width if the output is a file or a pipe, which has no terminal width.
_WIDTH_OF_FILES = 160
_VERSION: str = sys.modules["happysim"].__version__
_JSON_COMMANDS = ("check", "replay", "try", "history check", "log")
# The module of each command in `commands/`, and its summary. Only the one that runs is imported.
_COMMANDS = {
    "guide": ("guide", "print the guide to a first model, or any page or example of the manual"),
    "check": ("check", "check properties"),
    "replay": ("replay", "replay saved traces, and search near those that pass"),
    "shrink": ("shrink", "shrink a saved counterexample, and save the result as a new trace"),
    "show": ("show", "show a saved trace as a diagram, or export it"),
    "realise": ("realise", "find times at which a trace can happen"),
    "explore": ("explore", "step through a scenario's state space in a browser"),
    "diff": ("diff", "show where two traces diverge"),
    "graph": ("graph", "write a small state graph as DOT"),
    "mutate": ("mutate.command", "mutation testing: find bugs that no property would catch"),
    "history": ("history.command", "check recorded client histories"),
    "log": ("log", "check that the log of a real system is a run of its model"),
    "try": ("try_app.options", "find race conditions in an ASGI app, such as a FastAPI app"),
    "list": ("listing", "list properties by scenario"),
    "doctor": ("doctor", "check the installation"),
}


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command in `arguments`, by default that of this process. Return the exit code."""
    replace_closed_stderr()
    stderr = WatchedOutput(sys.stderr)
    if sys.stdout is None:
        return _cannot_write("it is closed")
    stdout = WatchedOutput(sys.stdout)
    try:
        code = _after_flushing(_main(arguments, stdout), stdout, stderr)
    except SystemExit:  # argparse has printed the help, the version or an error.
        if _after_flushing(0, stdout, stderr):
            return BAD_INPUT
        raise
    finally:
        if arguments is not None:
            stdout.release()
            stderr.release()
    if code and arguments is None:
        exits.guard_until_exit()
    return code


def _after_flushing(code: int, stdout: WatchedOutput, stderr: WatchedOutput) -> int:
    """Return the exit code of a command that has returned `code`. It is not 0 if output is lost."""
    stdout.flush()
    if stdout.error is not None:
        code = _cannot_write(stdout.error.strerror)
    stderr.flush()
    if stderr.error is not None:
        return code or BAD_INPUT
    return code


def _cannot_write(reason: str | None) -> int:
    print(f"happysim: cannot write to stdout: {reason}", file=sys.stderr)
    return BAD_INPUT


def _expanded(word: str) -> list[str]:
    """Return the files that `word` matches, or else `word`. Windows' shells do not expand `*`."""
    is_path = any(sign in word for sign in "./\\")
    if "*" not in word or not is_path:
        return [word]
    # The brackets in the name of a trace are not a pattern.
    pattern = "*".join(map(glob.escape, word.split("*")))
    return sorted(glob.glob(pattern)) or [word]  # noqa: PTH207 - the pattern may be absolute


def _main(arguments: Sequence[str] | None, stdout: WatchedOutput) -> int:
    words = sys.argv[1:] if arguments is None else list(arguments)
    if sys.platform == "win32":
        words = [path for word in words for path in _expanded(word)]
    words = with_help_as_option(words, _COMMANDS)
    wants_help = any(each.startswith(("-h", "--h")) for each in words)
    top = parser([each for each in words if each in _COMMANDS][:1], wants_help)
    try:
        if problem := wrong_command(words, _COMMANDS):
            top.error(problem)
        options = top.parse_args(words)
    except _BadUsage as error:
        if "--json" in words:
            _write_bad_usage(words, error.message)
        raise
    if "run" not in options:
        top.print_help(sys.stderr)
        return BAD_INPUT
    if arguments is None and sys.__stderr__ is not None:
        faulthandler.enable(sys.__stderr__, all_threads=False)  # Checked code may crash Python.
    if arguments is None:
        atexit.register(gc.freeze)  # Python's last collection would take a tenth of a short check.
    options.watched_stdout = stdout
    document = options.document = Document(getattr(options, "documented", ""))
    is_json = getattr(options, "json", False)
    if not (is_json or getattr(options, "exports", False)):
        return _run(options, document)
    # A command whose output another program reads writes it to `options.stdout`.
    with reserved_stdout(restore=arguments is not None) as options.stdout:
        output = WatchedOutput(options.stdout)
        code = _run(options, document)
        if is_json:
            print(document.text(code, _VERSION), file=options.stdout)
    return code if output.error is None else _cannot_write(output.error.strerror)


class _BadUsage(SystemExit):
    """Raised if the argument parser rejects the command line; `message` says why."""

    def __init__(self, message: str) -> None:
        super().__init__(BAD_INPUT)
        self.message = message


class _Parser(argparse.ArgumentParser):
    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """Reject unknown arguments here, because only a command's parser knows its options."""
        options, unknown = super().parse_known_args(args, namespace)
        if unknown:
            self.usage = "%(prog)s ...; see `%(prog)s --help`"  # The whole would bury the error.
            self.error(wrong_arguments(unknown, self._option_string_actions))
        return options, unknown

    def error(self, message: str) -> NoReturn:
        try:
            super().error(message)
        except SystemExit:
            raise _BadUsage(message) from None


def _write_bad_usage(words: Sequence[str], message: str) -> None:
    for command in _JSON_COMMANDS:
        if command.split() == words[: len(command.split())]:
            document = Document(command)
            document.error(message)
            print(document.text(BAD_INPUT, _VERSION))


def _run(options: argparse.Namespace, document: Document) -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Escape characters that the terminal cannot encode, instead of raising an error.
        sys.stdout.reconfigure(errors="backslashreplace")
    console = PlainConsole(highlight=False)
    if not console.is_terminal:
        console = PlainConsole(highlight=False, width=_WIDTH_OF_FILES)
    log_clocks()  # A module may read a clock before it imports the emulation of programs.
    try:
        with interruptible(), sigterm_as_ctrl_c(), exits.guarding():
            _add_pythonpath(options)
            code: int = options.run(options, console)
    except KeyboardInterrupt:
        why = "interrupted"
    except DebuggerQuit:
        why = "quit in the debugger"
    except MemoryError:
        why = "out of memory"
    except BaseException as error:  # The code under test must not set the exit code.
        print(f"happysim: {error_as_text(error)}", file=sys.stderr)
        document.error(error)
        return BAD_INPUT
    else:
        return code
    print(f"happysim: {why}", file=sys.stderr)
    document.interrupted = True
    return ResultStatus.UNDECIDED.value


def _add_pythonpath(options: argparse.Namespace) -> None:
    """Let the command import the modules that the project's tests can."""
    target = getattr(options, "target", None)
    try:
        add_pythonpath([target] if target else getattr(options, "targets", []))
    except SettingsError as error:
        # The command may not need the setting.
        print(f"happysim: warning: {error}", file=sys.stderr)


def parser(names: Collection[str] = _COMMANDS, for_help: bool = True) -> argparse.ArgumentParser:
    """Return the parser of the commands `names`. Its help lists the others too.

    Unless it is `for_help`, the help of its options lacks the strategies that are slow to load.
    """
    if names and for_help:
        imported("happysim.front.policy_options").load_policies()
    top = _Parser(
        prog="happysim",
        description="Start with `happysim guide`, which shows how to write and check a model. "
        "happysim is a deterministic model checker for distributed protocols and asyncio code.",
        epilog=EXIT_CODES,
    )
    top.add_argument("--version", action="version", version=f"%(prog)s {_VERSION}")
    commands = top.add_subparsers(metavar="COMMAND")

    for name, (module, summary) in _COMMANDS.items():
        command = commands.add_parser(name, help=summary)
        if name in names:
            imported(f"happysim.front.commands.{module}").add_arguments(command)
    return top


if __name__ == "__main__":
    sys.exit(main())
