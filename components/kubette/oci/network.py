"""Decides whether the host can ask registries at all. Only where it cannot may a stand-in replace an image."""

import socket
import urllib.request

OFFLINE = "the cluster is offline"
NO_ROUTE = "the host has no route to the internet"
# Addresses that are reserved for documentation, so only a default route leads to them.
_FAR_AWAY = {socket.AF_INET: "198.51.100.200", socket.AF_INET6: "2001:db8:ffff::1"}


def has_route() -> bool:
    """Return whether the kernel has a route beyond the host's own networks. No packet is sent."""
    for family, address in _FAR_AWAY.items():
        try:
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.connect((address, 443))
        except OSError:
            continue
        return True
    return False


def why_stand_ins(offline: bool) -> str:
    """Return why stand-ins replace images that are not in the store, or an empty string if they do not."""
    if offline:
        return OFFLINE
    has_proxy = "https" in urllib.request.getproxies_environment()
    return "" if has_proxy or has_route() else NO_ROUTE


def notice(offline: bool) -> str:
    """Return what `kubette up` says about stand-ins, or an empty string if pods get real images."""
    reason = why_stand_ins(offline)
    if not reason:
        return ""
    return (
        f"Images cannot be pulled, because {reason}. "
        f"Unless you have {'pulled or loaded them before' if offline else 'loaded them'}, "
        "nginx, busybox, python and a few others are stand-ins."
    )
