"""Pure: the text that `kubette export` prints and saves: what does not move, and the steps on the new servers."""

import json
from collections.abc import Iterator, Sequence

from kubette.api import releases
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.kubeadm.configuration.config import ETCD_DATA_DIR
from kubette.machines.gateway.service_balancers.plan import FINALIZER, address_of
from kubette.stdx.ip_family import IPV6
from kubette.stdx.mappings import get_in
from kubette.tools.export import left_behind
from kubette.tools.export.facts import Facts

SNAPSHOT = "snapshot.db"
KUBEADM_CONFIG = "kubeadm-config.yaml"
FILES = "files"
README = "README.txt"
CLOCK_LEAD_S_MIN = 60.0


def text(facts: Facts, notes: Sequence[str]) -> str:
    """Return the instructions. `notes` say where the exported configuration differs from the cluster's."""
    lines = ["What does not move", ""]
    for group in left_behind.groups(facts):
        lines += [group.heading, *(f"  {item}" for item in group.items)]
    lines += ["Running pods, their logs and their emptyDir volumes stay here. Controllers make new pods."]
    lines += ["Pods without a controller are deleted with the old nodes."]
    lines += [*notes, *_warnings(facts)]
    lines += ["", "Steps", "", *_steps(facts)]
    return "\n".join(lines) + "\n"


def _warnings(facts: Facts) -> Iterator[str]:
    if facts.cluster.offline:
        yield "This cluster is offline, so it may run stand-ins for some images. The new nodes pull the real images."
    if facts.clock_lead_s >= CLOCK_LEAD_S_MIN:
        yield (
            f"This cluster's clock is {facts.clock_lead_s / 60:,.0f} minutes ahead. "
            "CronJobs, tokens and certificates may wait for that time on the new servers."
        )


def _steps(facts: Facts) -> Iterator[str]:
    etcd = releases.companions(facts.release.minor).etcd.partition("-")[0]
    peer = "https://[$ADDRESS]:2380" if facts.cluster.families[0] == IPV6 else "https://$ADDRESS:2380"
    yield f"1. Install a container runtime, and kubeadm, kubelet and kubectl {facts.release}, on every new server."
    yield f"   The first control plane also needs etcdutl {etcd}. Copy this directory there, and enter it as root."
    yield f"2. If you want several control planes, set controlPlaneEndpoint in {KUBEADM_CONFIG} to their load balancer."
    if IPV6 in facts.cluster.families:
        yield "   kubeadm and the kubelet choose IPv4 by themselves. So add an InitConfiguration with the server's"
        yield "   localAPIEndpoint.advertiseAddress, and give each kubelet its addresses with --node-ip."
    yield "3. Put the keys and the data in place. NAME is the server's host name, and ADDRESS is its IP address."
    yield f"     cp -r {FILES}/. /"
    yield (
        f"     etcdutl snapshot restore {SNAPSHOT} --data-dir {ETCD_DATA_DIR} --name $NAME"
        f" --initial-cluster $NAME={peer} --initial-advertise-peer-urls {peer}"
    )
    yield "4. Start the control plane."
    yield f"     kubeadm init --config {KUBEADM_CONFIG} --ignore-preflight-errors=DirAvailable--var-lib-etcd"
    yield "     export KUBECONFIG=/etc/kubernetes/admin.conf"
    yield "5. Delete the objects that stand for kubette's own parts."
    yield from (f"     {command}" for command in _deletions(facts))
    yield "6. Install a CNI plugin, and join the other servers with the commands that kubeadm printed."
    yield f"   Before a control plane joins, copy {FILES}/ there as in step 3."


def _deletions(facts: Facts) -> Iterator[str]:
    yield "kubectl delete nodes --field-selector metadata.name!=$NAME"
    for service in facts.objects["apiservices"]:
        if get_in(service, "spec", "service", "name") == "metrics-api":
            # While an APIService is unavailable, no namespace can be deleted.
            yield f"kubectl delete apiservice {service['metadata']['name']}"
            yield "kubectl delete --namespace kube-system service metrics-api"
    for balanced in facts.all(resources.SERVICES):
        if FINALIZER in meta.finalizers(balanced) and not balanced["spec"].get("loadBalancerClass"):
            yield from _release(balanced)


def _release(service: k8s.Service) -> Iterator[str]:
    """Yield the commands that remove our load balancer's address and finalizer from a Service.

    Nothing on the new servers would remove the finalizer, so the Service could never be deleted.
    """
    patch = f"kubectl patch --namespace {meta.namespace(service)} service {meta.name(service)}"
    if address_of(service):
        without_address = {"status": {"loadBalancer": {"ingress": None}}}
        yield f"{patch} --subresource=status --patch '{json.dumps(without_address)}'"
    without_finalizer = {"metadata": {"$deleteFromPrimitiveList/finalizers": [FINALIZER]}}
    yield f"{patch} --patch '{json.dumps(without_finalizer)}'"
