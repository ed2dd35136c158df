"""Pure: keeps the proposals that reach a leader while it hands over, so that it can pass them on to its successor.

Raft drops them, and upstream's clients then time out. A transfer takes longer here, and would hit more of them.
A kept proposal is in no log, so passing it on cannot make it twice.
"""

from kubette.raft.member import CAMPAIGN_TRANSFER
from kubette.raft.messages import Message, MessageType, total_size

KEPT_BYTES_MAX = 16 << 20  # Further proposals are dropped.


class Handover:
    """What a member knows of the latest transfer of leadership. Proposals are kept for `ticks_max` at most."""

    def __init__(self, ticks_max: int) -> None:
        self.term = 0  # the last term whose leader is known to have handed over
        self.kept: list[Message] = []
        self._kept_bytes = 0
        self._ticks_max = ticks_max
        self._ticks = 0

    def observe(self, message: Message) -> None:
        if message.type is MessageType.TIMEOUT_NOW:
            self.term = message.term
        elif message.type is MessageType.VOTE and message.context == CAMPAIGN_TRANSFER:
            self.term = message.term - 1

    def maybe_keep(self, proposal: Message) -> bool:
        size = total_size(proposal.entries)
        if self._kept_bytes + size > KEPT_BYTES_MAX:
            return False
        self.kept.append(proposal)
        self._kept_bytes += size
        return True

    def take(self) -> list[Message]:
        kept = self.kept
        self.kept = []
        self._kept_bytes = 0
        self._ticks = 0
        return kept

    def tick(self) -> None:
        if self.kept:
            self._ticks += 1
        if self._ticks > self._ticks_max:
            self.take()  # They must not take effect long after their clients have given up.
