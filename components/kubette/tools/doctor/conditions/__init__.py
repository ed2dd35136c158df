"""Pure: the doctor's table of conditions.

Causes come before their effects. For example, a stopped machine comes before the failures that it causes.
"""

import importlib

from kubette.tools.doctor.finding import Condition, rules_of


def rules_in(*modules: str) -> tuple[Condition, ...]:
    return rules_of(*(importlib.import_module(f"{__name__}.{name}") for name in modules))


TABLE = rules_in(
    "foreign_data",
    "host",
    "kubeadm",
    "machines",
    "kubelets",
    "static_pods",
    "api_configuration",
    "certificates",
    "etcd_members",
    "etcd",
    "restores",
    "load_balancer",
    "control_plane",
    "failures",
    "network",
    "nodes",
    "budgets",
    "references",
    "services",
    "workloads",
    "deletions",
    "storage",
    "scheduling",
    "pods",
    "programs",
    "stated",
    "caveats",
)
