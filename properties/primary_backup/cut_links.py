"""The cut link of `properties/chain/cut_links.py`, between a primary and its backup."""

from __future__ import annotations

from happysim import PrimaryBackupServer
from properties.chain.cut_links import (
    a_link_is_cut_and_healed,
    the_command_is_done_meanwhile,
    the_other_is_back_with_the_command,
    the_other_stays_out_meanwhile,
)

also_by_a_primary = the_command_is_done_meanwhile.over(
    a_link_is_cut_and_healed, kind=PrimaryBackupServer
)
a_backup_stays_out = the_other_stays_out_meanwhile.over(
    a_link_is_cut_and_healed, kind=PrimaryBackupServer
)
a_backup_is_back = the_other_is_back_with_the_command.over(
    a_link_is_cut_and_healed, kind=PrimaryBackupServer
)
