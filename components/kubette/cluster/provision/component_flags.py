"""Pure: the flags that a cluster's settings add to the command lines of its components, in either style."""

from collections.abc import Mapping

from kubette.cluster.provision import graduated
from kubette.machines import spec
from kubette.stdx.ip_family import IPV6

# The kubelet and kube-proxy read their gates from their configuration files.
_GATES_BY_FLAG = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


def of(cluster: spec.Cluster, program: str, machine: spec.Machine | None = None) -> dict[str, str]:
    """Return the program's additional flags, by name."""
    components = cluster.components
    flags = {}
    if components.feature_gates and program in _GATES_BY_FLAG:
        flags["feature-gates"] = _pairs({name: str(is_on).lower() for name, is_on in components.feature_gates.items()})
    if components.runtime_config and program == "kube-apiserver":
        flags["runtime-config"] = _pairs(components.runtime_config)
    for name, value in components.extra_args.get(program, {}).items():
        is_list = name in flags  # Both flags above are lists, so nothing has to be lost.
        flags[name] = f"{flags[name]},{value}" if is_list else value
    if program == "kubelet" and machine and IPV6 in cluster.families:
        # By itself, a kubelet reports only one address, and prefers IPv4.
        flags.setdefault("node-ip", ",".join(cluster.node_addresses(machine)))
    return graduated.left_out(cluster, flags)


def gates(cluster: spec.Cluster) -> dict[str, dict[str, bool]]:
    """Return what the configuration file of a kubelet or kube-proxy says about feature gates."""
    given = cluster.components.feature_gates
    return graduated.left_out(cluster, {"featureGates": given}) if given else {}


def _pairs(values: Mapping[str, str]) -> str:
    return ",".join(f"{name}={value}" for name, value in sorted(values.items()))
