"""Pure: the doctor's table of conditions. Its order is that of the findings, with the foundations first."""

import importlib

from kubette.tools.doctor.finding import Condition, rules_of


def rules_in(*modules: str) -> tuple[Condition, ...]:
    return rules_of(*(importlib.import_module(f"{__name__}.{name}") for name in modules))


TABLE = (
    *rules_in("host", "kubeadm", "machines", "kubelets", "static_pods", "api_configuration", "certificates"),
    *rules_in("etcd_members", "etcd", "restores", "load_balancer", "control_plane", "failures", "network", "nodes"),
    *rules_in("budgets", "references", "services", "workloads", "deletions", "storage", "scheduling"),
    *rules_in("pods", "programs", "caveats"),
)
