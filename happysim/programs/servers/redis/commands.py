"""Classifies Redis commands: which of them block, read the clock, or are random.

Redis reseeds its hash tables and its generator on each start. So scripts sort what is in the
order of a hash table, and random commands run as a script that picks from the sorted candidates.
"""

from __future__ import annotations

import math
import re
from typing import Any

from happysim.programs.servers.redis.resp import Command, Frame


def _words(text: str) -> frozenset[bytes]:
    return frozenset(text.encode().split())


HANDSHAKE = _words("HELLO AUTH SELECT CLIENT|SETINFO CLIENT|SETNAME CLIENT|MAINT_NOTIFICATIONS")
SUBSCRIBES = _words("SUBSCRIBE PSUBSCRIBE SSUBSCRIBE")
UNSUBSCRIBES = _words("UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE")
# They change their connection permanently.
STICKY = HANDSHAKE - {b"AUTH"} | _words("CLIENT|NO-EVICT CLIENT|NO-TOUCH READONLY READWRITE")
OPEN_SESSION = STICKY | SUBSCRIBES | _words("WATCH RESET CLIENT|ID")
OF_CLIENTS = _words("INFO CLIENT|LIST CLIENT|INFO")
# They change the server, but not its keys.
SETTINGS = _words("CONFIG|SET FUNCTION|LOAD FUNCTION|DELETE FUNCTION|FLUSH")
SCRIPTS = _words("EVAL EVAL_RO EVALSHA EVALSHA_RO")
_TIMEOUT_LAST = _words("BLPOP BRPOP BRPOPLPUSH BLMOVE BZPOPMIN BZPOPMAX")
_TIMEOUT_FIRST = _words("BLMPOP BZMPOP")
_TIMED = _words(
    "TIME TTL PTTL EXPIRE PEXPIRE EXPIREAT PEXPIREAT SETEX PSETEX GETEX RESTORE XADD XREADGROUP "
    "XCLAIM XAUTOCLAIM XPENDING XINFO XGROUP"
)
_EXPIRY_OPTIONS = _words("EX PX EXAT PXAT")
UNORDERED = _words(
    "KEYS SMEMBERS SINTER SUNION SDIFF PUBSUB|CHANNELS PUBSUB|SHARDCHANNELS COMMAND|LIST"
)
SCANS = _words("SCAN SSCAN HSCAN ZSCAN")
OF_HASHES = _words("HGETALL HKEYS HVALS")
# By random command: the command that counts its candidates.
RANDOM = {
    b"SPOP": b"SCARD",
    b"SRANDMEMBER": b"SCARD",
    b"HRANDFIELD": b"HLEN",
    b"ZRANDMEMBER": b"ZCARD",
    b"RANDOMKEY": b"DBSIZE",
}
_CONTAINERS = _words("CLIENT CONFIG FUNCTION SCRIPT PUBSUB OBJECT ACL COMMAND")
_ALL = b"1000000000"


def _mentions(names: Any) -> re.Pattern[bytes]:
    return re.compile(rb"""['"](%b)['"]""" % b"|".join(sorted(names)), re.IGNORECASE)


_SCRIPT_IS_TIMED = _mentions(_TIMED | _EXPIRY_OPTIONS)
_SCRIPT_ASKS_TIME = _mentions({b"TIME"})
_SCRIPT_IS_UNORDERED = _mentions({*UNORDERED, *SCANS})
_SCRIPT_IS_RANDOM = re.compile(rb"%b|\b\w+\.random\b" % _mentions(RANDOM).pattern, re.IGNORECASE)
# A command whose name is not a literal may be any.
_SCRIPT_IS_OPEN = re.compile(rb"""\.p?call\b(?!\s*\(\s*['"]\w+['"]\s*[,)])""")
# Replaces `redis.call` in a script. It is put on the script's first line, to keep line numbers.
# A draw also calls the real command and drops its result, so that `ScriptMonitor` sees it.
_PRELUDE = b" ".join(
    b"""
math.randomseed(1); local redis = (function(real, pick)
  local function sorted(found) table.sort(found) return found end
  local lists = {SPOP = 'SMEMBERS', SRANDMEMBER = 'SMEMBERS', HRANDFIELD = 'HKEYS'}
  local unordered = {KEYS = 1, SMEMBERS = 1, SINTER = 1, SUNION = 1, SDIFF = 1}
  local function draw(call, name, key, count, with)
    local all
    if name ~= 'SPOP' then real.pcall(unpack({name, key})) end
    if name == 'RANDOMKEY' then all = call('KEYS', '*')
    elseif name == 'ZRANDMEMBER' then all = call('ZRANGE', key, 0, -1)
    else all = call(lists[name], key) end
    if all.err then return all end
    sorted(all)
    local wanted, found = tonumber(count or 1), {}
    wanted = #all == 0 and 0 or wanted < 0 and -wanted or math.min(wanted, #all)
    for n = 1, wanted do
      local member = all[(pick + n - 1) % #all + 1]
      found[#found + 1] = member
      if name == 'SPOP' then call('SREM', key, member) end
      if with then found[#found + 1] = call(lists[name] and 'HGET' or 'ZSCORE', key, member) end
    end
    if count then return found end
    return found[1] or false
  end
  local function wrapped(call) return function(name, ...)
    local upper = string.upper(name)
    if lists[upper] or upper == 'ZRANDMEMBER' or upper == 'RANDOMKEY' then
      return draw(call, upper, ...) end
    if upper == 'SCAN' or upper == 'SSCAN' then
      local words = {...}
      words[#words + 1] = 'COUNT' words[#words + 1] = '1000000000'
      local found = call(name, unpack(words))
      if found[2] then sorted(found[2]) end
      return found
    end
    local found = call(name, ...)
    return unordered[upper] and sorted(found) or found
  end end
  return setmetatable({call = wrapped(real.call), pcall = wrapped(real.pcall)}, {__index = real})
end)(redis, PICK); local server = redis;
""".split()
)


def name_of(command: Command) -> bytes:
    """Return the name of `command`, with its subcommand: `CLIENT|ID`."""
    name = command[0]
    return b"%b|%b" % (name, command[1].upper()) if name in _CONTAINERS and command[1:] else name


def shown(name: bytes) -> str:
    """Return the command `name` as a user types it: `CLIENT ID` for `CLIENT|ID`."""
    return name.decode(errors="replace").replace("|", " ")


NOTIFICATIONS = b"notify-keyspace-events"


def timeout_ms(command: Command) -> int | None:
    """Return how long `command` may block, where 0 is forever, or None if it never does."""
    name, words = command[0], [each.upper() for each in command]
    try:
        if name in _TIMEOUT_LAST or name in _TIMEOUT_FIRST:
            return math.ceil(float(command[-1 if name in _TIMEOUT_LAST else 1]) * 1000)
        if name in (b"XREAD", b"XREADGROUP"):
            options = words[4 if name == b"XREADGROUP" else 1 : words.index(b"STREAMS")]
            return int(options[options.index(b"BLOCK") + 1])
        return int(command[-1]) if name in (b"WAIT", b"WAITAOF") else None
    except (ValueError, IndexError, OverflowError):  # It has no timeout, or gets an error at once.
        return None


def reads_clock(command: Command, script: bytes, reply: Frame | None) -> bool:
    """Return whether `command`, which ran `script` if any, may have used the time."""
    if command[0] == b"SET":
        options = {each.upper() for each in command[3:]}
        has_failed = reply is not None and reply.value is None and b"GET" not in options
        return bool(options & _EXPIRY_OPTIONS) and not has_failed
    if script:
        is_passed = any(each.upper() in _EXPIRY_OPTIONS for each in command[3:])
        return bool(is_passed or _SCRIPT_IS_TIMED.search(script) or _SCRIPT_IS_OPEN.search(script))
    return command[0] in _TIMED or command[0].startswith(b"FCALL")


def shows_time(command: Command, script: bytes) -> bool:
    """Return whether `command`, or its Lua `script`, may have called TIME.

    Only TIME shows microseconds. All other times in Redis are in milliseconds.
    """
    if script:
        return bool(_SCRIPT_ASKS_TIME.search(script) or _SCRIPT_IS_OPEN.search(script))
    return command[0] == b"TIME" or command[0].startswith(b"FCALL")


def random_in(script: bytes) -> str:
    """Return the first random command or function that the Lua `script` names, or "" if none."""
    found = _SCRIPT_IS_RANDOM.search(script)
    return "" if found is None else (found[1].upper() if found[1] else found[0]).decode()


def runs_lua(command: Command) -> bool:
    """Return whether `command` runs a Lua script or function."""
    return command[0] in SCRIPTS or command[0].startswith(b"FCALL")


def is_unrepeatable(script: bytes, is_open: bool = True) -> bool:
    """Return whether the Lua `script` may use randomness or the order of a hash table.

    If `is_open`, a call of a command with a computed name counts too.
    """
    patterns = [_SCRIPT_IS_RANDOM, _SCRIPT_IS_UNORDERED]
    if is_open:
        patterns.append(_SCRIPT_IS_OPEN)
    return any(each.search(script) for each in patterns)


def repeatable(command: Command, script: bytes, pick: int) -> Command:
    """Return a deterministic equivalent of `command`, which runs the Lua `script` if any.

    `pick` selects the outcome of a random command.
    """
    name = command[0]
    if name in RANDOM and _is_valid_draw(command):
        body = _with_prelude(b"return redis.pcall(unpack(ARGV))", pick)
        return b"EVAL", body, b"0", *command
    if script and is_unrepeatable(script):
        return name.replace(b"SHA", b""), _with_prelude(script, 0), *command[2:]
    if name in SCANS and len(command) > 1 + (name != b"SCAN"):
        key, (cursor, *options) = split_scan(command)
        return name, *key, b"0" if cursor.isdigit() else cursor, *options, b"COUNT", _ALL
    return without_password(command)


def split_scan(command: Command) -> tuple[Command, Command]:
    """Return the key of a scan, if it has one, and its cursor with the options."""
    at = 1 + (command[0] != b"SCAN")
    return command[1:at], command[at:]


def _is_valid_draw(command: Command) -> bool:
    """Return whether the random `command` has valid arguments. If not, Redis reports that."""
    name, count = command[0], command[2:3]
    if name == b"RANDOMKEY":
        return len(command) == 1
    is_number = not count or re.fullmatch(rb"\d+" if name == b"SPOP" else rb"-?\d+", count[0])
    option = {b"HRANDFIELD": [b"WITHVALUES"], b"ZRANDMEMBER": [b"WITHSCORES"]}.get(name)
    return bool(command[1:] and is_number and [e.upper() for e in command[3:]] in ([], option))


def _with_prelude(script: bytes, pick: int) -> bytes:
    flags = script[: script.find(b"\n") + 1] if script.startswith(b"#!") else b""
    return b"%b%b %b" % (flags, _PRELUDE.replace(b"PICK", b"%d" % pick), script[len(flags) :])


def without_password(command: Command) -> Command:
    """Return `command` without credentials, because the private server has no password."""
    if command[0] == b"HELLO" and command[2:3] and command[2].upper() == b"AUTH":
        return *command[:2], *command[5:]
    return (b"PING",) if command[0] == b"AUTH" else command


def scrubbed(command: Command, reply: Frame, is_resp3: bool) -> Frame:
    """Return the `reply` to `command` without the parts that differ between server starts."""
    name, value = name_of(command), reply.value
    if reply.is_error or value is None or reply == Frame(b"+", b"QUEUED"):
        return reply
    if name == b"CONFIG|GET":
        value[:] = [each for pair in sorted(_pairs(value)) for each in pair]
    elif name in RANDOM and type(value) is list and is_resp3:
        return _draw_in_resp3(command, value)
    elif name == b"HELLO":
        value[value.index(Frame(b"$", b"id")) + 1] = Frame(b":", b"1")
    return Frame(b"+", b"OK") if name == b"AUTH" else reply


def _pairs(flat: list[Frame]) -> list[tuple[Frame, Frame]]:
    return list(zip(flat[::2], flat[1::2], strict=True))


def _draw_in_resp3(command: Command, found: list[Frame]) -> Frame:
    """Return `found`, our script's result for the random `command`, in its RESP3 types."""
    if not command[3:]:
        return Frame(b"~" if command[0] == b"SPOP" else b"*", found)
    kind = b"," if command[0] == b"ZRANDMEMBER" else b"$"
    return Frame(b"*", [Frame(b"*", [one, Frame(kind, two.value)]) for one, two in _pairs(found)])
