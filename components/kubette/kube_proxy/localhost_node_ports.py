"""Enables node ports on 127.0.0.1. The kernel routes a packet from that address to a pod only if it is told to."""

from pathlib import Path

from kubette.component_base import logs

log = logs.logger(__name__)


def allow() -> None:
    try:
        Path("/proc/sys/net/ipv4/conf/all/route_localnet").write_text("1")
    except OSError as error:
        log.warning("Could not set sysctl: node ports will not answer on 127.0.0.1", name="route_localnet", err=error)
