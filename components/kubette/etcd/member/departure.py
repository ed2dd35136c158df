"""Delays a removed member's exit until a sole remaining member no longer needs it."""

import asyncio

from kubette.component_base import logs
from kubette.etcd.state.apply import State

log = logs.logger(__name__)
REMOVED_DELAY_S = 1.0  # A removed member keeps participating for at least this long.


class Departure:
    """Tracks whether the member `member_id` has been removed, according to its own state and to its peers."""

    def __init__(self, member_id: int, state: State) -> None:
        self._member_id = member_id
        self._state = state
        self.removed = asyncio.Event()  # This member has been removed.
        # A remaining member has confirmed the removal, and will remember it after a restart.
        self.dismissed = asyncio.Event()

    def members_changed(self) -> None:
        if self._member_id in self._state.membership.removed:
            self.removed.set()

    def refused_by(self, node: int) -> None:
        """Handle a peer's report that this member has been removed."""
        members = self._state.membership.members
        if members and node not in members:
            return
        log.warning("server error", err="the member has been permanently removed from the cluster", peer=f"{node:x}")
        log.warning("data-dir used by this member must be removed")
        self.removed.set()
        # A learner may know of the removal before the last voter does. A joining member knows no members before its
        # first entry.
        if not members or not members[node].is_learner:
            self.dismissed.set()

    async def wait(self) -> None:
        """Wait until this member has been removed and may exit.

        When one of two members is removed, the remaining one needs the other's vote until it knows that the change is
        committed. Upstream's members exit after one second regardless.
        """
        await self.removed.wait()
        await asyncio.sleep(REMOVED_DELAY_S)
        others = [voter for voter in self._state.membership.voters() if voter.id != self._member_id]
        if len(others) == 1 and not self.dismissed.is_set():
            urls = ",".join(others[0].peer_urls)
            log.warning(
                "removed from the cluster; waiting until its last voter knows",
                last_voter=f"{others[0].id:x}",
                peer_urls=urls,
            )
            await self.dismissed.wait()
