"""The timeouts of connection tracking, which kube-proxy sets at its start.

They belong to the machine's network namespace.
"""

from collections.abc import Mapping
from pathlib import Path

from kubette.component_base import logs

log = logs.logger(__name__)


def apply(seconds_by_sysctl: Mapping[str, float]) -> None:
    """Set the nonzero conntrack timeouts. Services work without these settings, so a failure is only logged."""
    for sysctl, seconds in seconds_by_sysctl.items():
        if seconds <= 0:
            continue
        try:
            Path("/proc/sys/net/netfilter", sysctl).write_text(str(int(seconds)))
        except OSError as error:
            log.warning("Failed to set a conntrack timeout", sysctl=sysctl, err=error)
