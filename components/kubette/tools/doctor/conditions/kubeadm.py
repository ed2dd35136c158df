"""Pure: the addresses, names and stored settings with which a cluster was set up, and which do not fit it."""

import re
from collections.abc import Iterator

from kubette.client import resources
from kubette.stdx import ip_family
from kubette.tools.doctor import joining, settings
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome
from kubette.tools.doctor.finding import ERROR, POWERED, WARNING, Seen, rule
from kubette.tools.doctor.links import Address, link

_KUBEADM_CONFIG = "kube-system/kubeadm-config"
_ROTATED_CERTIFICATE = "/var/lib/kubelet/pki/kubelet-client-current.pem"
_STORED = (joining.CLUSTER_INFO, _KUBEADM_CONFIG, "kube-system/kubelet-config")


def _proof_of_absence(facts: Facts, machine: Machine, address: str) -> str:
    """Return an error that a machine would not get for one of its own addresses."""
    target = rf"tcp \[?{re.escape(address)}\]?:\d+: "
    pattern = rf"listen {target}bind: cannot assign requested address|dial {target}connect: no route to host"
    errors = [probe.detail for probe in facts.tried(Need.CLIENT, Outcome.FAILED, machine.name)]
    last_words = machine.log("etcd")[-3:] if machine.has_ended("etcd") else ()
    found = re.search(pattern, "\n".join([*last_words, *errors]))
    return found[0] if found else ""


@rule("advertise-address-wrong", ERROR, "a control plane lacks the address that it advertises", POWERED)
def _foreign_address(facts: Facts, machine: Machine) -> Iterator[Seen]:
    address = settings.api_address(machine)
    if address == machine.address or not (proof := _proof_of_absence(facts, machine, address)):
        return
    why = f"the control plane was set up for the address {address}, but this machine has {machine.address}"
    remedy = f"give the machine {address} again; or, if it has never worked, set it up anew for {machine.address}"
    effects = (
        link("static-pod-crash-loop", "etcd-unavailable", "kubelet-not-registered", at=(machine.name,)),
        link("apiserver-unreachable"),
        link("client-refused", "kubeconfig-server-wrong", "etcd-member-unreachable", about=Address(address)),
        link("leader-lost", "logs-unavailable", "load-balancer-broken", about=Address(address)),
    )
    yield Seen(machine.name, proof, why, remedy, effects=effects)


@rule("kubelet-identity-wrong", WARNING, "a kubelet has another user's certificate")
def _kubelet_identity(facts: Facts) -> Iterator[Seen]:
    embedded = f"{settings.KUBELET_KUBECONFIG} (client certificate)"
    for machine in facts.powered:
        if settings.KUBELET_KUBECONFIG not in settings.working_kubeconfigs(facts, machine):
            continue  # A certificate that does not work at all has its own conditions.
        for each in machine.certificates:
            if each.path in (embedded, _ROTATED_CERTIFICATE) and "CN=system:node:" not in each.subject:
                what = f"{each.path} belongs to {each.subject}"
                remedy = (
                    f"give the kubelet a kubeconfig for system:node:{machine.node_name} in the group system:nodes; "
                    f"before it restarts, also move {_ROTATED_CERTIFICATE} away, because it prefers that file"
                )
                causes = (link("kubelet-not-running", "kubelet-not-registered", at=(machine.name,)),)
                yield Seen(machine.name, what, "the kubelet has another user's credentials", remedy, causes=causes)
                break


@rule("node-name-taken", WARNING, "a machine that has yet to join has the name of another node")
def _name_taken(facts: Facts) -> Iterator[Seen]:
    for machine in _unjoined(facts):
        name = machine.files["/etc/hostname"].text.strip().lower() if "/etc/hostname" in machine.files else ""
        owner = facts.machine_of(name)
        if owner and owner is not machine and facts.find(resources.NODES, name):
            what = f'a Node with name "{name}" already exists in the cluster'
            why = f"this machine cannot join, because its hostname is the name of the Node of machine {owner.name}"
            remedy = "keep that Node; give this machine another hostname, reset it if a join was refused, and join it"
            effects = (link("node-not-joined", at=(machine.name,)),)
            yield Seen(machine.name, what, why, remedy, effects=effects)


def _unjoined(facts: Facts) -> list[Machine]:
    return [machine for machine in facts.powered if joining.is_outside(facts, machine)]


def _against_joins(facts: Facts, where: str, what: str, why: str, remedy: str) -> Seen:
    """Return an obstacle to joins. It is only a note while no machine waits for one."""
    if names := tuple(machine.name for machine in _unjoined(facts)):
        return Seen(where, what, why, remedy, effects=(link("node-not-joined", at=names),))
    return Seen(where, f"{what}; {why}", why, remedy, is_note=True)


@rule("cluster-info-outdated", WARNING, "joining machines are sent to an unused address")
def _published_address(facts: Facts) -> Iterator[Seen]:
    published = joining.published_url(facts)
    known = set(map(settings.own_server, facts.control_planes))
    for machine in facts.machines:
        known |= {settings.server(machine, path) for path in (settings.ADMIN_KUBECONFIG, settings.KUBELET_KUBECONFIG)}
    if published and published not in known:
        what = f"it names the server {published}, but the cluster uses https://{facts.endpoint}"
        why = "after its first request, a joining machine uses the server in this ConfigMap, and not the one you typed"
        remedy = "if that address is out of date, correct it in the ConfigMap; the signatures are renewed by themselves"
        yield _against_joins(facts, joining.CLUSTER_INFO, what, why, remedy)


@rule("join-blocked", WARNING, "a machine that has yet to join cannot reach the API", _unjoined)
def _join_blocked(facts: Facts, machine: Machine) -> Iterator[Seen]:
    server = joining.server(facts, machine)
    for probe in facts.tried(Need.SERVICE, Outcome.FAILED, machine.name):
        if probe.subject != joining.SUBJECT or server is None:
            continue
        why = f"the API server works, but this machine does not reach it at {ip_family.host_port(*server)}"
        remedy = "check that this address leads to the API server, and look at this machine's routes and firewall"
        effects = (link("node-not-joined", "service-unreachable", at=(machine.name,)),)
        of_balancers = link("load-balancer-port-taken", "load-balancer-failed", "load-balancer-broken")
        causes = (link("cluster-info-outdated", "advertise-address-wrong"), of_balancers)
        what = f"this machine cannot join: {probe.detail}"
        yield Seen(machine.name, what, why, remedy, causes=causes, effects=effects)


@rule("kubeadm-config-unusable", WARNING, "one of kubeadm's ConfigMaps is missing or invalid")
def _stored_settings(facts: Facts) -> Iterator[Seen]:
    missing = [key for key in _STORED if not facts.find(resources.CONFIGMAPS, key)]
    if facts.style != "kubeadm" or len(missing) == len(_STORED):
        return
    why = "no machine can join without it"
    for key in missing:
        phase = "bootstrap-token" if key == joining.CLUSTER_INFO else "upload-config"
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
