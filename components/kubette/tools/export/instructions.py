"""Pure: the text that `kubette export` prints and saves: what does not move, and the steps on the new servers."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api import hollow_nodes, releases
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.kubeadm.configuration.config import ETCD_DATA_DIR
from kubette.machines.gateway.local_path import plan as local_path
from kubette.machines.gateway.service_balancers.plan import FINALIZER, address_of
from kubette.stdx import shell_quoting
from kubette.stdx.ip_family import IPV6
from kubette.stdx.mappings import get_in
from kubette.stdx.printable import printable
from kubette.tools.export import configuration, left_behind, volumes, webhooks
from kubette.tools.export.facts import CONTROLLER_MANAGER, Facts

SNAPSHOT = "snapshot.db"
KUBEADM_CONFIG = "kubeadm-config.yaml"
FILES = "files"
IMAGES = "images"
CHECKSUMS = "SHA256SUMS"
SHARED_FILES = "control-plane-files.txt"
README = "README.txt"
CLOCK_LEAD_S_MIN = 60.0
_MARK = "kubette.io/move"
_ROLE = "node-role.kubernetes.io/control-plane"
_OWN_ROLES = "kubette:network-policies kubette:hollow-nodes"
# The phases of `kubeadm init` up to a running API server, and the phases that write to it.
_LOCAL_PHASES = "preflight,certs,kubeconfig,etcd,control-plane,kubelet-start"
_API_PHASES = "upload-config,upload-certs,mark-control-plane,bootstrap-token,kubelet-finalize,addon,show-join-command"


@dataclass(frozen=True, slots=True)
class _Step:
    """Lines that explain, and commands that are typed in one shell on the first control plane."""

    lines: Sequence[str]
    commands: Sequence[str] = ()


def text(facts: Facts, notes: Sequence[str]) -> str:
    """Return the instructions. `notes` say where the exported configuration differs from the cluster's."""
    lines = ["What does not move", ""]
    for group in left_behind.groups(facts):
        lines += [group.heading, *(f"  {item}" for item in group.items)]
    lines += ["Running pods, their logs and their emptyDir volumes stay here. Controllers make new pods."]
    lines += [*notes, *_warnings(facts)]
    lines += ["", "Steps", ""]
    for number, step in enumerate(_steps(facts), 1):
        lines += [f"{number}. {step.lines[0]}", *(f"   {line}" for line in step.lines[1:])]
        lines += [f"     {command}" for command in step.commands]
    return printable(*lines, "")


def _warnings(facts: Facts) -> Iterator[str]:
    has_volumes = any(map(volumes.directory_of, facts.all(resources.PERSISTENTVOLUMES)))
    if not facts.has_data and (has_volumes or facts.loaded_images):
        yield "With --data, an export also carries the directories of volumes and the loaded images."
    if facts.cluster.offline:
        yield "This cluster is offline, so it may run stand-ins for some images. The new nodes pull the real images."
    if facts.clock_lead_s >= CLOCK_LEAD_S_MIN:
        yield (
            f"This cluster's clock is {facts.clock_lead_s / 60:,.0f} minutes ahead. "
            "CronJobs, tokens and certificates may wait for that time on the new servers."
        )


def _steps(facts: Facts) -> Iterator[_Step]:
    """Yield the steps. The data is in place before any kubelet runs, so no pod can start on an empty directory."""
    yield _preparation(facts)
    yield _variables(facts)
    yield _restoration(facts)
    if data := list(_data_commands(facts)):
        yield _Step(["Put the volumes and the images on their servers. No file there is overwritten."], data)
    yield _start(facts)
    yield _Step(
        ["Delete the old nodes, their pods, and what stands for kubette's own parts."],
        [*_deletions(facts), *_leftovers(facts)],
    )
    if facts.carried_volumes:
        yield _volume_replacement(facts)
    yield _joins(facts)
    yield _Step(["Install what takes over kubette's own jobs.", *_successors(facts)])
    if resumptions := _webhook_patches(facts, {"$patch": "delete"}):
        yield _Step(["When the webhooks' pods are Ready, turn the webhooks on again."], resumptions)
    yield _Step(["Change the server's address in your users' kubeconfigs. Their certificates and tokens stay valid."])


def _preparation(facts: Facts) -> _Step:
    etcd = releases.companions(facts.release.minor, facts.release.patch).etcd.partition("-")[0]
    lines = [
        f"Install containerd, and kubeadm, kubelet and kubectl {facts.release}, on every new server.",
        f"The first control plane also needs etcdutl {etcd}. Copy this directory there, and enter it as root.",
        "Type all commands in bash there, and stop if one fails. Root must reach each server, also this one, by ssh.",
    ]
    if IPV6 in facts.cluster.families:
        lines += [
            "kubeadm and the kubelet choose IPv4 by themselves. So give each kubelet its addresses with --node-ip,",
            "and add --apiserver-advertise-address to the command with which a control plane joins.",
        ]
    return _Step(lines)


def _variables(facts: Facts) -> _Step:
    lines = [
        "Set these shell variables. Name each server by its host name, and separate several names with spaces.",
        "NAME: this server.",
        "ADDRESS: its IP address.",
        "CONTROL_PLANES: the other control planes, if there are any.",
        "ENDPOINT: HOST:PORT of your load balancer for the API servers. Only several control planes need one.",
        "WORKERS: the other servers, if there are any.",
    ]
    for holder in volumes.holders(facts):
        if holder == volumes.SHARED:
            purpose = "the server for the volumes that all nodes share here. Their pods can then run only there."
        else:
            purpose = f"the server for the volumes of {holder}. It must accept their pods."
        lines.append(f"{volumes.variable_of(holder)}: {purpose}")
        held = [each for each in volumes.carried(facts) if holder in facts.carried_volumes[meta.name(each)]]
        lines += [f"- {volumes.describe(volume)}" for volume in held]
    required = ["NAME", "ADDRESS", *map(volumes.variable_of, volumes.holders(facts))]
    checks = [*(f"${{{name}:?}}" for name in required), "${CONTROL_PLANES:+${ENDPOINT:?}}"]
    lines.append("Then check that no variable is missing, and that the copy of this directory is whole.")
    return _Step(lines, [f": {' '.join(checks)}", f"sha256sum --check {CHECKSUMS}"])


def _restoration(facts: Facts) -> _Step:
    peer = "https://[$ADDRESS]:2380" if facts.cluster.families[0] == IPV6 else "https://$ADDRESS:2380"
    restore = (
        f"etcdutl snapshot restore {SNAPSHOT} --data-dir {ETCD_DATA_DIR} --name $NAME"
        f" --initial-cluster $NAME={peer} --initial-advertise-peer-urls {peer}"
    )
    return _Step(["Put the keys and etcd's data in place."], [f"cp -r {FILES}/. /", restore])


def _data_commands(facts: Facts) -> Iterator[str]:
    # The second pair of quotes is for the shell on the other server.
    unpack = "\"tar -C / -xp --keep-old-files --xattrs --xattrs-include='*' --warning=no-unknown-keyword\""
    for holder in volumes.holders(facts):
        yield f"ssh ${volumes.variable_of(holder)} {unpack} <{volumes.archive_of(holder)}"
    if facts.has_data and facts.loaded_images:
        load = "ssh $SERVER ctr --namespace k8s.io images import - <$FILE || exit"
        yield _on_each("$NAME $CONTROL_PLANES $WORKERS", f"for FILE in {IMAGES}/*.tar; do {load}; done")


def _on_each(servers: str, command: str) -> str:
    """Return a loop that ends at its first failure, with that exit code. The subshell keeps the user's shell open."""
    return f"(set -o pipefail; for SERVER in {servers}; do {command} || exit; done)"


def _start(facts: Facts) -> _Step:
    lines = ["Start the control plane."]
    kind = f"'apiVersion: {configuration.api_version(facts)}' 'kind: InitConfiguration'"
    commands = [
        f"echo \"controlPlaneEndpoint: '$ENDPOINT'\" | cat - {KUBEADM_CONFIG} >init.yaml",
        f"printf '%s\\n' --- {kind} \"localAPIEndpoint: {{advertiseAddress: '$ADDRESS'}}\" >>init.yaml",
    ]
    init = "kubeadm init --config init.yaml --node-name $NAME --ignore-preflight-errors=DirAvailable--var-lib-etcd"
    if suspensions := _webhook_patches(facts, {"expression": "false"}):
        lines += [
            "Some webhooks would hold up what their own pods need to start, so they are turned off for now.",
            "They neither check nor change the pods that are created meanwhile. Restart such pods after the move.",
        ]
        # kubeadm gives admin.conf its rights only in the later phases.
        commands += [f"{init} --skip-phases={_API_PHASES}", "export KUBECONFIG=/etc/kubernetes/super-admin.conf"]
        commands += [*suspensions, f"{init} --skip-phases={_LOCAL_PHASES}"]
    else:
        commands.append(init)
    return _Step(lines, [*commands, "export KUBECONFIG=/etc/kubernetes/admin.conf"])


def _webhook_patches(facts: Facts, change: dict[str, str]) -> list[str]:
    """Return the commands that change our own match condition in the webhooks that would stop the move."""
    conditions = [{"name": _MARK, **change}]
    commands = []
    for name, blocking in webhooks.blocking(facts).items():
        patch = {"webhooks": [{"name": webhook, "matchConditions": conditions} for webhook in blocking]}
        commands.append(shell_quoting.command("kubectl patch", name, flags=["--patch", json.dumps(patch)]))
    return commands


def _volume_replacement(facts: Facts) -> _Step:
    edits = [f'-e "s/{volumes.placeholder_of(each)}/${volumes.variable_of(each)}/"' for each in volumes.holders(facts)]
    patch = f"kubectl patch --filename {volumes.MANIFEST} --patch"
    commands = [
        # Otherwise a volume without a claim would be gone at once, and the second patch would fail.
        f"{patch} '{json.dumps({'metadata': {'finalizers': [_MARK]}})}'",
        f"kubectl delete --filename {volumes.MANIFEST} --wait=false",
        f"{patch} '{json.dumps({'metadata': {'finalizers': None}})}'",
        f"sed {' '.join(edits)} {volumes.MANIFEST} | kubectl create --filename -",
    ]
    return _Step(["Replace the PersistentVolumes with ones that name the new servers. No data is deleted."], commands)


def _joins(facts: Facts) -> _Step:
    lines = ["Join the other servers."]
    commands = [
        "JOIN=$(kubeadm token create --print-join-command)",
        _on_each("$CONTROL_PLANES", f"tar -C / -c -T $PWD/{SHARED_FILES} | ssh $SERVER tar -C / -x"),
        _on_each("$CONTROL_PLANES", "ssh -n $SERVER $JOIN --control-plane"),
        _on_each("$WORKERS", "ssh -n $SERVER $JOIN"),
    ]
    if _runs_pods_on_control_planes(facts):
        lines.append("The old control planes ran ordinary pods, so the new ones accept them too.")
        commands.append(f"kubectl taint nodes $NAME $CONTROL_PLANES {_ROLE}-")
    return _Step(lines, commands)


def _runs_pods_on_control_planes(facts: Facts) -> bool:
    names = [machine.node_name for machine in facts.cluster.control_planes]
    for node in facts.all(resources.NODES):
        taints = [taint["key"] for taint in get_in(node, "spec", "taints") or ()]
        if meta.name(node) in names and _ROLE not in taints:
            return True
    return False


def _successors(facts: Facts) -> Iterator[str]:
    network = facts.programs[CONTROLLER_MANAGER].flag("cluster-cidr") or facts.cluster.pod_network
    yield f"- A CNI plugin, such as Calico or Cilium, for the pod network {network}. No node is Ready without it."
    if facts.objects.get("networkpolicies"):
        yield "- That plugin must enforce NetworkPolicies, because this cluster has some."
    provisioner = left_behind.LOCAL_PATH_PROVISIONER
    if classes := [each for each in facts.all(resources.STORAGECLASSES) if each["provisioner"] == provisioner]:
        names = ", ".join(map(meta.key, classes))
        yield f"- Rancher's local-path-provisioner, for new claims of these StorageClasses: {names}."
    services = facts.all(resources.SERVICES)
    if balanced := [each for each in services if get_in(each, "spec", "type") == "LoadBalancer"]:
        names = ", ".join(map(meta.key, balanced))
        yield f"- MetalLB or your cloud's controller, to give new addresses to these Services: {names}."
    yield "- metrics-server, for kubectl top and for HorizontalPodAutoscalers."


def _leftovers(facts: Facts) -> Iterator[str]:
    # A joining control plane would look for etcd at the addresses of the old pods.
    old_pods = "--all-namespaces --field-selector spec.nodeName!=$NAME,spec.nodeName!="
    delete = "kubectl delete --ignore-not-found"
    yield f"{delete} pods {old_pods} --force --wait=false"
    yield f"{delete} clusterrolebindings,clusterroles {_OWN_ROLES} system:metrics-api-reader"
    yield f"{delete} --namespace kube-system endpointslice metrics-api"
    yield f"{delete} --namespace kube-public configmap local-registry-hosting"
    if any(hollow_nodes.LABEL in meta.labels(node) for node in facts.all(resources.NODES)):
        yield f"{delete} --namespace kube-node-lease rolebinding,role kubette:hollow-nodes"
    held_back = []
    for volume in facts.all(resources.PERSISTENTVOLUMES):
        if local_path.is_provided(volume) and meta.name(volume) not in facts.carried_volumes:
            held_back.append(meta.name(volume))
    if held_back:
        yield shell_quoting.command(
            "kubectl patch persistentvolumes", *held_back, flags=_without_finalizer(local_path.FINALIZER)
        )


def _without_finalizer(name: str) -> list[str]:
    patch = {"metadata": {"$deleteFromPrimitiveList/finalizers": [name]}}
    return ["--patch", json.dumps(patch)]


def _deletions(facts: Facts) -> Iterator[str]:
    yield "kubectl delete nodes --field-selector metadata.name!=$NAME"
    for service in facts.objects["apiservices"]:
        if get_in(service, "spec", "service", "name") == "metrics-api":
            # While an APIService is unavailable, no namespace can be deleted.
            yield shell_quoting.command("kubectl delete apiservice", meta.name(service))
            yield "kubectl delete --namespace kube-system service metrics-api"
    for balanced in facts.all(resources.SERVICES):
        if FINALIZER in meta.finalizers(balanced) and not balanced["spec"].get("loadBalancerClass"):
            yield from _release(balanced)


def _release(service: k8s.Service) -> Iterator[str]:
    """Yield the commands that remove our load balancer's address and finalizer from a Service.

    Nothing on the new servers would remove the finalizer, so the Service could never be deleted.
    """
    patch = shell_quoting.join(["kubectl", "patch", "--namespace", meta.namespace(service), "service"])
    if address_of(service):
        without_address = {"status": {"loadBalancer": {"ingress": None}}}
        flags = ["--subresource=status", "--patch", json.dumps(without_address)]
        yield shell_quoting.command(patch, meta.name(service), flags=flags)
    yield shell_quoting.command(patch, meta.name(service), flags=_without_finalizer(FINALIZER))
