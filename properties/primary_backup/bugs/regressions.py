"""Buggy variants of primary-backup that act on late messages or stale state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Host, PrimaryBackupServer, ViewService
from properties.primary_backup import cut_links
from properties.primary_backup import leader_churn as primary_backup_leader_churn
from properties.primary_backup import regressions as primary_backup_regressions
from properties.primary_backup.bugs import safety as primary_backup
from properties.support.sizes import slow
from properties.support.variants import breaks

the_primary_stalls = breaks(cut_links.also_by_a_primary, kind=primary_backup.NeverComplains)


class SettlesAnyView(ViewService):
    """Lets the current view serve clients on an earlier view's `Settled` (backups caught up)."""

    def settle(self, host: Host, primary: str, news: Any) -> None:
        super().settle(host, primary, replace(news, epoch=self.view.epoch))


class KeepsConfirmations(PrimaryBackupServer):
    """Keeps its backups' confirmations in the next epoch."""

    def observe(self, host: Host, epoch: int) -> None:
        confirmed = self.confirmed
        super().observe(host, epoch)
        self.confirmed = confirmed


class SendsNoSnapshot(PrimaryBackupServer):
    """Never sends a snapshot, so a backup that lags far behind never catches up."""

    def send_snapshot(self, host: Host, backup: str) -> None:
        """Omit the snapshot that `backup` needs, which is the bug."""


a_view_is_settled_early = breaks(
    primary_backup_regressions.no_step_misleads_a_view, service=SettlesAnyView
)
confirmations_are_left_over = slow(
    breaks(primary_backup_leader_churn.sound_beliefs, kind=KeepsConfirmations)
)
a_backup_is_left_behind = slow(breaks(primary_backup_leader_churn.converges, kind=SendsNoSnapshot))
