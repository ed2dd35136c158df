"""The timeouts of connection tracking, which kube-proxy sets at its start.

They belong to the machine's network namespace.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base import logs

log = logs.logger(__name__)


@dataclass(frozen=True, slots=True)
class Timeout:
    field: str
    flag: str
    sysctl: str
    default_s: float


TIMEOUTS = (
    Timeout(
        "tcpEstablishedTimeout", "conntrack-tcp-timeout-established", "nf_conntrack_tcp_timeout_established", 24 * 3600
    ),
    Timeout("tcpCloseWaitTimeout", "conntrack-tcp-timeout-close-wait", "nf_conntrack_tcp_timeout_close_wait", 3600),
    Timeout("udpTimeout", "conntrack-udp-timeout", "nf_conntrack_udp_timeout", 0),
    Timeout("udpStreamTimeout", "conntrack-udp-timeout-stream", "nf_conntrack_udp_timeout_stream", 0),
)


def apply(seconds_by_sysctl: Mapping[str, float]) -> None:
    """Set the nonzero conntrack timeouts. Services work without these settings, so a failure is only logged."""
    for sysctl, seconds in seconds_by_sysctl.items():
        if seconds <= 0:
            continue
        try:
            Path("/proc/sys/net/netfilter", sysctl).write_text(str(int(seconds)))
        except OSError as error:
            log.warning("Failed to set a conntrack timeout", sysctl=sysctl, err=error)
