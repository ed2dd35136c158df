"""Pure: the files on the machine of a copy. It has the control plane of "the hard way", and hollow nodes."""

import dataclasses
from collections.abc import Iterable, Mapping

from kubette.api import releases
from kubette.api.copies import protocol
from kubette.cluster.provision import hard_way_files
from kubette.cluster.provision.hard_way_files import Pairs, Tree
from kubette.kubeadm.certificates import kubeconfigs
from kubette.machines import spec
from kubette.program_options.kube_controller_manager import defaults

HOLLOW_UNIT = "hollow-nodes.service"
_HOLLOW_KUBECONFIG = "etc/hollow-nodes/kubeconfig"
_LISTS = ("disable-admission-plugins", "enable-admission-plugins", "feature-gates")
_FLAGS = {
    "kube-apiserver": {
        # The original's RBAC may let anyone read, and every user of this computer can reach the port.
        "anonymous-auth": "false",
        "encryption-provider-config": "",
        "endpoint-reconciler-type": "none",  # The Service `kubernetes` keeps the original's addresses.
    },
    # The original's leaders hold the leases.
    "kube-controller-manager": {"leader-elect": "false"},
    "kube-scheduler": {"leader-elect": "false"},
}


def tree(
    cluster: spec.Cluster, report: protocol.Report, pairs: Pairs, units: Mapping[str, str], audit_policy: str
) -> Tree:
    """Return all files. `units` has the units' texts by name, and `pairs` the issued certificates."""
    machine = cluster.control_planes[0]
    made = hard_way_files.control_plane_tree(_with_flags(cluster, report), machine, pairs, units, audit_policy)
    profiles = [{"schedulerName": name} for name in ("default-scheduler", *report["schedulers"])]
    made.add_yaml(hard_way_files.SCHEDULER_CONFIG, hard_way_files.scheduler_configuration() | {"profiles": profiles})
    made.add_enabled_unit(HOLLOW_UNIT, units[HOLLOW_UNIT])
    server = f"https://{hard_way_files.LOCAL_API}"
    # With the administrator's rights, the hollow nodes need no RBAC objects among those of the original.
    kubeconfig = kubeconfigs.with_certificate(server, "kubernetes", "admin", pairs["ca"][0], *pairs["admin"])
    made.add_yaml(_HOLLOW_KUBECONFIG, kubeconfig, 0o600)
    return made


def _with_flags(cluster: spec.Cluster, report: protocol.Report) -> spec.Cluster:
    """Return the cluster with the flags of a copy. The user's own come last, so they win."""
    # The unit has the value of releases before 1.32, which is too short for later ones.
    grace_s = defaults.node_monitor_grace_period_s(releases.parse(cluster.kubernetes_version).minor)
    of_release = {"kube-controller-manager": {"node-monitor-grace-period": f"{grace_s:g}s"}}
    merged: dict[str, dict[str, str]] = {}
    for layer in (of_release, _FLAGS, report["flags"]):
        for program, flags in layer.items():
            merged.setdefault(program, {}).update(flags)
    for program in {*merged, *cluster.components.extra_args}:
        own = cluster.components.extra_args.get(program, {})
        merged[program] = _overridden(merged.get(program, {}), own, cluster.components.feature_gates)
    return dataclasses.replace(cluster, components=dataclasses.replace(cluster.components, extra_args=merged))


def _overridden(flags: Mapping[str, str], own: Mapping[str, str], own_gates: Iterable[str]) -> dict[str, str]:
    """Add the user's flags. In the lists of gates and plugins, they replace only the items that they name."""
    named = set(own_gates)
    for flag in _LISTS:
        named.update(map(_name, own.get(flag, "").split(",")))
    result = {**flags, **own}
    for flag in flags.keys() & _LISTS:
        kept = [item for item in flags[flag].split(",") if _name(item) not in named]
        result[flag] = ",".join(filter(None, [*kept, own.get(flag)]))
    return result


def _name(item: str) -> str:
    return item.partition("=")[0].strip()
