"""Pure: the flags that a cluster's settings add to the command lines of its components, in either style."""

from collections.abc import Mapping

from kubette.cluster.provision import beta_apis
from kubette.component_base import feature_gates
from kubette.machines import spec
from kubette.stdx.ip_family import IPV6

# The kubelet and kube-proxy read their gates from their configuration files.
_GATES_BY_FLAG = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


def of(cluster: spec.Cluster, program: str, machine: spec.Machine | None = None) -> dict[str, str]:
    """Return the program's additional flags, by name."""
    components = cluster.components
    flags = {}
    if program in _GATES_BY_FLAG and (wanted := _gates_of(cluster, program)):
        flags["feature-gates"] = _pairs({name: str(is_on).lower() for name, is_on in wanted.items()})
    if components.runtime_config and program == "kube-apiserver":
        flags["runtime-config"] = _pairs(components.runtime_config)
    for name, value in components.extra_args.get(program, {}).items():
        is_list = name in flags  # Both flags above are lists, so nothing has to be lost.
        flags[name] = f"{flags[name]},{value}" if is_list else value
    if program == "kubelet" and machine and IPV6 in cluster.families:
        # By itself, a kubelet reports only one address, and prefers IPv4.
        flags.setdefault("node-ip", ",".join(cluster.node_addresses(machine)))
    return beta_apis.left_out(cluster, flags)


def gates(cluster: spec.Cluster, program: str) -> dict[str, dict[str, bool]]:
    """Return what the configuration file of a kubelet or kube-proxy says about feature gates."""
    wanted = _gates_of(cluster, program)
    return {"featureGates": wanted} if wanted else {}


def _gates_of(cluster: spec.Cluster, program: str) -> dict[str, bool]:
    """Return the cluster's gates. A machine that is added after an upgrade cannot have those that are gone."""
    given = dict(cluster.components.feature_gates)
    if not given or not cluster.initialized or program in cluster.foreign_programs:
        return given
    refused = feature_gates.problems(program, cluster.kubernetes_version, given)
    return {name: is_on for name, is_on in given.items() if name not in refused}


def _pairs(values: Mapping[str, str]) -> str:
    return ",".join(f"{name}={value}" for name, value in sorted(values.items()))
