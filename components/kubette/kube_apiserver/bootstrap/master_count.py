"""Pure: the endpoints of `kubernetes` without leases (upstream's master-count reconciler).

Each server adds its own address. Nothing shows that a server has crashed, so an address is dropped only when there are
more than --apiserver-count. A living server that was dropped adds itself again, and drops the next one.
"""

from collections.abc import Iterable


def with_address(listed: Iterable[str], own: str, count: int) -> list[str]:
    """Return at most `count` sorted addresses, among them `own`. Those that follow it are dropped first."""
    addresses = sorted({*listed, own})
    position = addresses.index(own)
    others = addresses[position + 1 :] + addresses[:position]
    surplus = max(0, len(addresses) - count)
    return sorted([own, *others[surplus:]])
