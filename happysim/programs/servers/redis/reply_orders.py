"""Makes the order of Redis's unordered replies a choice. Redis reseeds its hashes on each start.

Such a reply is sorted, and the search also tries the reverse order, and for a scan a second page.
Small hashes, sorted sets and sets of integers are arrays in a server with default settings, so they
have one order. Redis does not promise that, so a list or a scan of them makes a sample. `HGETALL`
does not, because its reply is a mapping.

A scan's cursor is a bound on a checksum of the members. So it needs no state, and a scan returns
each member that is there throughout, as Redis promises.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from hashlib import blake2b
from typing import NamedTuple

from happysim.programs.fidelity import redis as fidelity
from happysim.programs.scheduler import Variant
from happysim.programs.servers.redis import commands
from happysim.programs.servers.redis.resp import Command, Frame

REVERSED, PAGED = "in reverse order", "in two pages"
# Code may pair two of these replies, as in `zip(hkeys, hvals)`, so a run has one order for all.
_LISTINGS = frozenset({b"KEYS", b"HKEYS", b"HVALS"})
# The defaults of `*-max-listpack-*` and `set-max-intset-entries`, and of `COUNT`.
_BYTES_MAX, _MEMBERS_MAX, _COUNT = 64, {b"H": 512, b"S": 512, b"Z": 128}, 10
_INTEGER = re.compile(rb"0|-?[1-9]\d{0,17}")
_CHECKSUM_BYTES = 6

# Returns the `Size` of the key ARGV[2] in the database ARGV[1], or else of that database.
MEASURE = """redis.call('select', ARGV[1])
if not ARGV[2] then return {redis.call('dbsize'), 0, 0} end
local kind, all, longest, integers = redis.call('type', ARGV[2]).ok, {}, 0, 1
if kind == 'hash' then all = redis.call('hgetall', ARGV[2])
elseif kind == 'set' then all = redis.call('smembers', ARGV[2])
elseif kind == 'zset' then all = redis.call('zrange', ARGV[2], 0, -1) end
for _, each in ipairs(all) do
  longest = math.max(longest, #each)
  if each ~= '0' and not (#each < 19 and string.find(each, '^-?[1-9]%d*$')) then integers = 0 end
end
return {kind == 'hash' and #all / 2 or #all, longest, integers}"""

_Members = list[tuple[Frame, ...]]


class Size(NamedTuple):
    """The number of members of a key, the bytes of the longest, and whether all are integers."""

    members: int
    longest: int
    are_integers: int

    def is_table(self, kind: bytes) -> bool:
        """Return whether a default Redis stores this key in a hash table, and not in an array.

        `kind` is H for a hash, S for a set, and Z for a sorted set.
        """
        is_array = self.are_integers if kind == b"S" else self.longest <= _BYTES_MAX
        return not is_array or self.members > _MEMBERS_MAX[kind]


class ReplyOrders:
    """Orders the unordered replies to one request, and collects other orders to explore.

    `variant` names the order to take, or is None if no other order can be explored.

    `reverses_listings` says whether this run reverses `KEYS`, `HKEYS` and `HVALS`. It is None until
    the first of them.
    """

    def __init__(self, variant: str | None, reverses_listings: bool | None) -> None:
        self.variant, self.reverses_listings = variant, reverses_listings
        self.variants: dict[str, Variant] = {}
        self.notes: list[str] = []

    def arranged(self, command: Command, reply: Frame, measure: Callable[..., Size]) -> Frame:
        """Return the `reply` to `command` with its members in the chosen order.

        `measure(key)` returns the size of a key, and `measure()` that of the database.
        """
        name = commands.name_of(command)
        if type(reply.value) is not list:
            return reply
        if name in commands.SCANS:
            return self._scanned(command, reply, measure)
        if name in commands.OF_HASHES:
            members = _grouped(reply.value, 1 + (name == b"HGETALL"))
            is_table = _size_of(members).is_table(b"H")
            if members[1:] and (is_table or measure(command[1]).is_table(b"H")):
                members = self._ordered(name, members)
            elif members[1:] and name != b"HGETALL":
                self.notes.append(fidelity.SMALL_LISTING.note(name.decode()))
        elif name in commands.UNORDERED:
            members = sorted(_grouped(reply.value, 1))
            if name != b"SMEMBERS" or _size_of(members).is_table(b"S"):
                members = self._ordered(name, members)
            else:
                members.sort(key=lambda each: int(each[0].value))
        else:
            return reply
        return Frame(reply.kind, _flat(members))

    def _scanned(self, command: Command, reply: Frame, measure: Callable[..., Size]) -> Frame:
        name, kind = command[0], command[0][:1]
        key, (cursor, *options) = commands.split_scan(command)
        words, size = [each.upper() for each in options], measure(*key)
        has_values = kind in b"HZ" and b"NOVALUES" not in words[::2]
        members = _grouped(reply.value[1].value, 1 + has_values)
        members = [each for each in members if _checksum(each) >= _bound_of(cursor)]
        count = int(dict(zip(words[::2], words[1::2], strict=False)).get(b"COUNT", _COUNT))
        is_small = size.members < count or (key and not size.is_table(kind))
        if is_small and members[1:]:
            self.notes.append(fidelity.SMALL_LISTING.note(name.decode()))
        members, rest = (members if kind == b"H" else sorted(members)), 0
        if not key or size.is_table(kind):
            if size.members >= count and not _bound_of(cursor):
                self.notes.append(fidelity.PAGES.note(name.decode()))
                self.variants[PAGED] = Variant(PAGED)
                if self.variant == PAGED:
                    members, rest = _first_page(members, count - size.members + len(members))
            members = self._ordered(name, members)
        elif kind != b"H":
            members.sort(key=lambda each: (float if has_values else int)(each[-1].value))
        page = Frame(reply.value[1].kind, _flat(members))
        return Frame(reply.kind, [Frame(b"$", b"%d" % rest), page])

    def _ordered(self, name: bytes, members: _Members) -> _Members:
        if not members[1:]:
            return members
        is_reversed, is_free = self.variant == REVERSED, self.variant is not None
        if name not in _LISTINGS or self.reverses_listings is None:
            # Two replies to one request are reversed together.
            is_free &= REVERSED not in self.variants
            self.variants.setdefault(REVERSED, Variant(REVERSED))
            if name in _LISTINGS:
                self.reverses_listings = is_reversed
        else:
            is_reversed, is_free = is_reversed and self.reverses_listings, False
            if self.reverses_listings:
                self.variants[REVERSED] = Variant(REVERSED, is_settled=True)
        if members[2:] or not is_free:
            self.notes.append(fidelity.ORDER.note(commands.shown(name)))
        return members[::-1] if is_reversed else members


def _grouped(flat: list[Frame], size: int) -> _Members:
    return list(zip(*[iter(flat)] * size, strict=True))


def _flat(members: _Members) -> list[Frame]:
    return [each for member in members for each in member]


def _size_of(members: _Members) -> Size:
    values = [each.value for each in _flat(members)]
    are_integers = all(map(_INTEGER.fullmatch, values))
    return Size(len(members), max(map(len, values), default=0), are_integers)


def _checksum(member: tuple[Frame, ...]) -> int:
    """Return a hash of `member` that is positive, because the cursor 0 ends a scan."""
    return 1 + int.from_bytes(blake2b(member[0].value, digest_size=_CHECKSUM_BYTES).digest())


def _bound_of(cursor: bytes) -> int:
    return int(cursor) if cursor.isdigit() else 0


def _first_page(members: _Members, least: int) -> tuple[_Members, int]:
    """Split a scan of `members`: return a first page of `least` of them, and the next cursor."""
    bounds = [*sorted(map(_checksum, members)), 2 << 8 * _CHECKSUM_BYTES]
    cursor = bounds[min(max(least, 0), len(members))]
    return [each for each in members if _checksum(each) < cursor], cursor
