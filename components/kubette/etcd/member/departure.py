"""How a member that was removed leaves: not before it is of no more use to the one that may be alone now."""

import asyncio

from kubette.component_base import logs
from kubette.etcd.state.apply import State

log = logs.logger(__name__)
REMOVED_DELAY_S = 1.0  # a removed member goes on helping for this long, at least


class Departure:
    """Tracks whether the member `member_id` has been removed, according to its own state and to its peers."""

    def __init__(self, member_id: int, state: State) -> None:
        self._member_id = member_id
        self._state = state
        self.removed = asyncio.Event()  # this member is no longer one
        self.dismissed = asyncio.Event()  # one that remains has said so: it will know it after a restart, too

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
        # The last voter may not know yet what a learner knows. Who joins knows of no member before the first entry.
        if not members or not members[node].is_learner:
            self.dismissed.set()

    async def wait(self) -> None:
        """Returns when this member has been removed, and may go.

        The last of two needs the vote of the other until it knows that the change is decided. Upstream's members go
        after a second, whether it does or not.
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
