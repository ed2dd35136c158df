"""Checks the types of the fields of a KubeProxyConfiguration, including those that have no effect here."""

from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.config_shape import Flaw, duration
from kubette.component_base.run import StartupError
from kubette.program_options.kube_proxy import conntrack_timeouts

_SYNC = {"syncPeriod": duration, "minSyncPeriod": duration}
_RULES = {**_SYNC, "masqueradeAll": bool, "masqueradeBit": int}
_TIMEOUTS = {timeout.field: object for timeout in conntrack_timeouts.TIMEOUTS}
_IPVS_TIMEOUTS = dict.fromkeys(("tcpFinTimeout", "tcpTimeout", "udpTimeout"), object)
_WINDOWS = ("enableDSR", "forwardHealthCheckVip", "networkName", "rootHnsEndpointName", "sourceVip")
_SHAPE = {
    **dict.fromkeys(("apiVersion", "kind", "nodePortAddresses"), object),
    **dict.fromkeys(("bindAddress", "clusterCIDR", "healthzBindAddress", "metricsBindAddress"), str),
    **dict.fromkeys(("hostnameOverride", "mode", "portRange", "showHiddenMetricsForVersion"), str),
    "bindAddressHardFail": bool,
    "clientConnection": {"kubeconfig": str, "acceptContentTypes": str, "contentType": str, "burst": int, "qps": float},
    "configSyncPeriod": duration,
    "conntrack": {"maxPerCore": int, "min": int, "tcpBeLiberal": bool, **_TIMEOUTS},
    "detectLocal": {"bridgeInterface": str, "interfaceNamePrefix": str},
    "detectLocalMode": ("", "ClusterCIDR", "NodeCIDR", "BridgeInterface", "InterfaceNamePrefix"),
    "enableProfiling": bool,
    "featureGates": dict,
    "iptables": {**_RULES, "localhostNodePorts": bool},
    "ipvs": {**_SYNC, **_IPVS_TIMEOUTS, "excludeCIDRs": [str], "scheduler": str, "strictARP": bool},
    "logging": {"format": str, "verbosity": int, "flushFrequency": object, "options": object, "vmodule": object},
    "nftables": _RULES,
    "oomScoreAdj": int,
    "winkernel": dict.fromkeys(_WINDOWS, object),
}


def check(document: object) -> list[str]:
    """Return the paths of the unknown fields, which upstream skips. Raises StartupError for a bad value."""
    _, problems = config_shape.check(document, _SHAPE)
    for problem in problems:
        if problem.flaw is Flaw.TYPE and isinstance(problem.shape, dict):
            raise StartupError(f"failed complete: failed to decode: {problem.place.path} must be an object")
        if problem.flaw is not Flaw.UNKNOWN:
            raise StartupError(f"failed complete: failed to decode: {problem}")
    return sorted(problem.place.path for problem in problems)
