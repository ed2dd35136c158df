"""Pure: the timeouts of connection tracking that kube-proxy sets."""

from dataclasses import dataclass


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
