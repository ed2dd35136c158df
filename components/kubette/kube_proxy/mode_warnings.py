"""Pure: what kube-proxy says at its start about a mode that will change (upstream: cmd/kube-proxy/app)."""

from kubette.api import changes

_UNSET = (
    "No kube-proxy mode specified: defaulting to 'iptables'. Note that in Kubernetes 1.40 the default mode will switch "
    "to 'nftables'. If you wish to continue using 'iptables' mode, you must explicitly specify 'mode: iptables' in the "
    "kube-proxy config file, or '--proxy-mode iptables' on the kube-proxy command line."
)
_IPVS = "The ipvs proxier is now deprecated and may be removed in a future release. Please use 'nftables' instead."
_IPVS_WITH_END_DATE = (
    "The ipvs proxier has been deprecated and will be disabled by default in Kubernetes 1.40 and removed in Kubernetes "
    "1.43. Migrate to the 'nftables' proxier instead."
)


def by_reason(wanted: str, chosen: str, minor: int) -> dict[str, str]:
    """Return the messages by the reasons of their events. `wanted` is the configured mode."""
    if wanted == "ipvs" and changes.IPVS_IS_DEPRECATED.is_in(minor):
        return {"IPVSDeprecation": _IPVS_WITH_END_DATE if changes.IPVS_HAS_END_DATE.is_in(minor) else _IPVS}
    if not wanted and chosen == "iptables" and changes.WARNS_OF_UNSET_MODE.is_in(minor):
        return {"KubeProxyDefaultMode": _UNSET}
    return {}
