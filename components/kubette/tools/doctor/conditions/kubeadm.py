"""Pure: the addresses, names and stored settings with which a cluster was set up, and which do not fit it."""

import re
from collections.abc import Iterator

from kubette.client import resources
from kubette.tools.doctor import evidence, parts, settings
from kubette.tools.doctor.facts import Facts, Machine, Need
from kubette.tools.doctor.finding import POWERED, Seen
from kubette.tools.doctor.parts import BOOTSTRAP, DISCOVERY, FILES, JOIN, KUBECONFIGS, OBJECTS
from kubette.tools.doctor.settings import KUBELET_CLIENT, KUBELET_KUBECONFIG

_KUBEADM_CONFIG = "kube-system/kubeadm-config"
_STORED = (settings.CLUSTER_INFO, _KUBEADM_CONFIG, "kube-system/kubelet-config")


@FILES.error("advertise-address-wrong", "a control plane lacks the address that it advertises", POWERED)
def _foreign_address(facts: Facts, machine: Machine) -> Iterator[Seen]:
    address = settings.api_address(machine)
    # A machine would get neither error for one of its own addresses.
    target = rf"tcp \[?{re.escape(address)}\]?:\d+: "
    pattern = rf"listen {target}bind: cannot assign requested address|dial {target}connect: no route to host"
    errors = [probe.detail for probe in facts.failed(Need.CLIENT, machine.name)]
    last_words = machine.log("etcd")[-3:] if machine.has_ended("etcd") else ()
    if address == machine.address or not (error := re.search(pattern, "\n".join([*last_words, *errors]))):
        return
    why = f"the control plane was set up for the address {address}, but this machine has {machine.address}"
    remedy = f"give the machine {address} again; or, if it has never worked, set it up anew for {machine.address}"
    yield Seen(machine.name, error[0], why, remedy, explains=parts.spoilt_by("etcd", "kube-apiserver"))


@BOOTSTRAP.outage("kubeadm-init-unfinished", "the setup has not got as far as storing the cluster's settings", POWERED)
def _unfinished(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if facts.is_empty and machine.etcd and machine.etcd.lacks and not evidence.lost_data(facts, machine):
        why = "etcd is empty, and nothing on this machine shows that the cluster has ever been set up to the end"
        remedy = "if the setup has failed, run its remaining phases, from upload-config on; see kubeadm init --help"
        yield Seen(machine.name, f"etcdctl get {machine.etcd.lacks}: no such key", why, remedy)


@KUBECONFIGS.warning("kubelet-identity-wrong", "a kubelet has another user's certificate", POWERED)
def _kubelet_identity(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if KUBELET_KUBECONFIG not in settings.working_kubeconfigs(facts, machine):
        return  # A certificate that does not work at all has its own conditions.
    why = "the kubelet has another user's credentials"
    own = f"a kubeconfig with an embedded certificate for system:node:{machine.node_name} in the group system:nodes"
    if proof := evidence.other_identity(machine, KUBELET_CLIENT):
        remedy = f"give the kubelet {own}; then move {proof.thing} away, because it prefers that file, and restart it"
        yield Seen(machine.name, proof.observation, why, remedy)
    elif proof := evidence.other_identity(machine, f"{KUBELET_KUBECONFIG} (client certificate)"):
        remedy = f"replace {proof.thing} with the node's earlier one, or with {own}; then restart the kubelet"
        yield Seen(machine.name, proof.observation, why, remedy)


@JOIN.warning("node-name-taken", "a machine that has yet to join has the name of another node")
def _name_taken(facts: Facts) -> Iterator[Seen]:
    for machine in _unjoined(facts):
        name = machine.text("/etc/hostname").strip().lower()
        owner = facts.machine_of(name)
        if owner and owner is not machine and facts.find(resources.NODES, name):
            what = f'a Node with name "{name}" already exists in the cluster'
            why = f"this machine cannot join, because its hostname is the name of the Node of machine {owner.name}"
            yield Seen(machine.name, what, why, "keep that Node; give this machine another hostname, and join it")


def _unjoined(facts: Facts) -> list[Machine]:
    return [machine for machine in facts.powered if settings.has_yet_to_join(facts, machine)]


def _against_joins(facts: Facts, where: str, what: str, why: str, remedy: str) -> Seen:
    """Return an obstacle to joins. It is only a note while no machine waits for one."""
    if names := tuple(machine.name for machine in _unjoined(facts)):
        return Seen(where, what, why, remedy, on=names, explains=(JOIN,))
    return Seen(where, f"{what}; {why}", why, remedy, is_note=True)


@OBJECTS.warning("cluster-info-outdated", "joining machines are sent to an unused address")
def _published_address(facts: Facts) -> Iterator[Seen]:
    published = settings.published_url(facts)
    known = set(map(settings.own_server, facts.control_planes))
    for machine in facts.machines:
        known |= {settings.server(machine, path) for path in (settings.ADMIN_KUBECONFIG, settings.KUBELET_KUBECONFIG)}
    if published and published not in known:
        what = f"it names the server {published}, but the cluster uses https://{facts.endpoint}"
        why = "after its first request, a joining machine uses the server in this ConfigMap, and not the one you typed"
        remedy = "if that address is out of date, correct it in the ConfigMap; the signatures are renewed by themselves"
        yield _against_joins(facts, settings.CLUSTER_INFO, what, why, remedy)


@DISCOVERY.warning("join-blocked", "a machine that has yet to join cannot reach the API", _unjoined)
def _join_blocked(facts: Facts, machine: Machine) -> Iterator[Seen]:
    has_wrong_address = any((*_published_address(facts), *_foreign_address(facts)))
    for probe in facts.failed(Need.SERVICE, machine.name):
        if probe.subject == settings.CLUSTER_INFO and not has_wrong_address:
            why = f"the API server works, but this machine does not reach it at {settings.published_url(facts)}"
            remedy = "check that this address leads to the API server, and look at this machine's routes and firewall"
            what = f"this machine cannot join: {probe.detail}"
            yield Seen(machine.name, what, why, remedy, explains=(JOIN, parts.SERVICES))


@OBJECTS.warning("kubeadm-config-unusable", "one of kubeadm's ConfigMaps is missing or invalid")
def _stored_settings(facts: Facts) -> Iterator[Seen]:
    missing = [key for key in _STORED if not facts.find(resources.CONFIGMAPS, key)]
    if facts.style != "kubeadm" or len(missing) == len(_STORED):
        return
    why = "no machine can join without it"
    for key in missing:
        phase = "bootstrap-token" if key == settings.CLUSTER_INFO else "upload-config"
        remedy = f"repeat init's phase {phase}, with the settings that the cluster was set up with"
        yield _against_joins(facts, key, "the ConfigMap is missing", why, remedy)
    if _KUBEADM_CONFIG not in missing and not settings.of_kubeadm(facts):
        what = "its ClusterConfiguration is missing, or is not valid YAML"
        remedy = "correct it; kubectl -n kube-system get configmap kubeadm-config -o yaml"
        yield _against_joins(facts, _KUBEADM_CONFIG, what, "every join and every upgrade reads it", remedy)
    elif _KUBEADM_CONFIG not in missing and not settings.of_kubeadm(facts).get("controlPlaneEndpoint"):
        for machine in _unjoined(facts):
            if machine.is_control_plane or "/etc/kubernetes/pki/ca.key" in machine.files:
                what = "it cannot join as a control plane, because the cluster has no controlPlaneEndpoint"
                remedy = "add one to the ConfigMap kubeadm-config; the API server's certificate must have its host"
                yield Seen(machine.name, what, remedy=remedy, is_note=True)
