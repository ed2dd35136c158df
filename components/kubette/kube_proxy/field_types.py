"""Checks the types of the fields of a KubeProxyConfiguration, including those that have no effect here."""

from typing import Any

from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.config_shape import duration
from kubette.component_base.run import StartupError

_SYNC = {"syncPeriod": duration, "minSyncPeriod": duration}
_RULES = {**_SYNC, "masqueradeAll": bool, "masqueradeBit": config_shape.Between(0, 31)}
_SHAPE: dict[str, Any] = {
    **dict.fromkeys(("bindAddress", "clusterCIDR", "healthzBindAddress", "metricsBindAddress"), str),
    **dict.fromkeys(("hostnameOverride", "mode", "portRange", "showHiddenMetricsForVersion"), str),
    "bindAddressHardFail": bool,
    "clientConnection": {"kubeconfig": str, "acceptContentTypes": str, "contentType": str, "burst": int, "qps": float},
    "configSyncPeriod": duration,
    "conntrack": {"maxPerCore": int, "min": int, "tcpBeLiberal": bool},
    "detectLocal": {"bridgeInterface": str, "interfaceNamePrefix": str},
    "detectLocalMode": ("", "ClusterCIDR", "NodeCIDR", "BridgeInterface", "InterfaceNamePrefix"),
    "enableProfiling": bool,
    "featureGates": dict,
    "iptables": {**_RULES, "localhostNodePorts": bool},
    "ipvs": {**_SYNC, "excludeCIDRs": [str], "scheduler": str, "strictARP": bool},
    "logging": {"format": str, "verbosity": int},
    "nftables": _RULES,
    "oomScoreAdj": config_shape.Between(-1000, 1000),
}


def check(document: dict[str, Any]) -> None:
    """Raise StartupError for a value of the wrong type. Unknown fields are skipped, as upstream skips them."""
    try:
        config_shape.decode(_known(document, _SHAPE), _SHAPE)
    except config_shape.ShapeError as error:
        raise StartupError(f"failed complete: failed to decode: {error}") from None


def _known(value: Any, shape: Any) -> Any:
    if not (isinstance(value, dict) and isinstance(shape, dict)):
        return value
    return {name: _known(value[name], shape[name]) for name in value if name in shape}
