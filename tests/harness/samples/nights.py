"""Small originals for rehearsals, and the command that rehearses on them."""

import json
import subprocess
import sys
from pathlib import Path

from harness.samples.originals import PROBE, Original, container

KUBETTE = Path(sys.executable).with_name("kubette")
_LISTED = "configmaps,secrets,services,pods,serviceaccounts,poddisruptionbudgets.policy"


def cluster(nodes="a b c"):
    """Return an original whose nodes have four CPUs each. A node's first letter is its zone."""
    original = Original()
    for name in ("default", "kube-system"):
        original.add("v1", "Namespace", name, "")
    original.add("v1", "ConfigMap", "settings", "kube-system")
    original.add("rbac.authorization.k8s.io/v1", "ClusterRole", "view", "")
    for name in nodes.split():
        original.node(name, name[0])
    return original


def sized(cpu, **fields):
    return {"containers": [container(readinessProbe=PROBE, resources={"requests": {"cpu": cpu}})], **fields}


def stateful_set(original, name, specs):
    """Add a StatefulSet with one pod, for a node and a spec."""
    ((node, spec),) = specs.items()
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": spec}
    fields = {"replicas": 1, "serviceName": name, "selector": {"matchLabels": labels}, "template": template}
    owner = original.add("apps/v1", "StatefulSet", name, spec=fields | {"updateStrategy": {"type": "OnDelete"}})
    return original.pod(f"{name}-0", node, owner, spec=spec, labels=labels)


def dumped(original, path):
    """Write a whole dump, as the guide makes it."""
    original.write(path)
    with path.open("a") as file:
        file.write("\n" + json.dumps({"listed": _LISTED, "exitCode": 0}))
    return path


def command(*words, **options):
    return subprocess.run([KUBETTE, "rehearse", *words], capture_output=True, text=True, check=False, **options)


def found(report, *severities):
    """Return the findings of some severities by their names."""
    return {one.name: one for one in report.findings if one.severity in severities}


def dips(wave):
    return {one.workload.rpartition("/")[2]: (one.before, one.lowest, one.after, one.cause) for one in wave.dips}
