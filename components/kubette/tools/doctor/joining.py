"""Pure: which machines have yet to join, and the server to which a join would send them."""

from kubette.client import resources
from kubette.stdx import go_urls
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading, settings
from kubette.tools.doctor.facts import Facts, Machine

CLUSTER_INFO = "kube-public/cluster-info"
SUBJECT = "the server in cluster-info"  # of the probe


def is_outside(facts: Facts, machine: Machine) -> bool:
    """Return whether a machine has yet to join. One with static pods has another job, or has lost its kubeconfig."""
    return facts.style == "kubeadm" and settings.KUBELET_KUBECONFIG not in machine.files and not machine.manifests


def published_url(facts: Facts) -> str:
    return reading.kubeconfig_server(get_in(facts.find(resources.CONFIGMAPS, CLUSTER_INFO), "data", "kubeconfig") or "")


def server(facts: Facts, machine: Machine) -> tuple[str, int] | None:
    """Return the host and the port that a machine must reach, if it has yet to join."""
    try:
        url = go_urls.parse(published_url(facts))
        return (url.hostname, url.port or 443) if url.hostname and is_outside(facts, machine) else None
    except ValueError:
        return None
