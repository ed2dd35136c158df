"""Pure: proves that one thing is wrong, which any advice to move, replace or restore it requires.

A failure of the cluster proves nothing about a file, and neither does a failure of its neighbour or of another machine.
Only this module makes a `Proof`, and each function looks at the very thing that it names. The remedies that set a file
aside take a proof, and sentences that advise such a change take the thing's name from one. Tests enforce all three.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.tools.doctor import etcd_view, failures, pod_states, reading, settings
from kubette.tools.doctor.facts import CONTROL_PLANE, Certificate, Facts, Machine, Manifest, Need, Outcome
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.settings import KUBELET_CLIENT, KUBELET_KUBECONFIG

UNTRUSTED = r"x509|Unauthorized|logged in|provide credentials|tls: |unknown ca|bad certificate"
_QUOTE_MAX = 300
_SOON_S = 30 * 86400.0  # kubeadm's certificates live a year; a month is time enough to notice


@dataclass(frozen=True, slots=True)
class Proof:
    thing: str  # a path, or a name for reading
    observation: str


def absence(machine: Machine, path: str) -> Proof | None:
    return None if path in machine.files else Proof(path, f"{path}: no such file or directory")


def invalid_date(facts: Facts, certificate: Certificate) -> Proof | None:
    if certificate.not_after <= facts.now:
        limit = f"after {timestamps.format_time(certificate.not_after)}"
    elif certificate.not_before > facts.now + 60:
        limit = f"before {timestamps.format_time(certificate.not_before)}"
    else:
        return None
    now = timestamps.format_time(facts.now)
    return Proof(certificate.path, f"x509: certificate has expired or is not yet valid: current time {now} is {limit}")


def near_end(facts: Facts, certificate: Certificate) -> Proof | None:
    left_s = certificate.not_after - facts.now
    is_near = 0 < left_s < min(_SOON_S, (certificate.not_after - certificate.not_before) / 3)
    end = timestamps.format_time(certificate.not_after)
    return Proof(certificate.path, f"it expires in {int(left_s // 86400)} days, at {end}") if is_near else None


def refusal(facts: Facts, machine: Machine, kubeconfig: str, *kinds: failures.Failure) -> Proof | None:
    """Prove that a request with a kubeconfig fails in one of these ways. It may have its certificate in a file."""
    for probe in facts.failed(Need.CLIENT, machine.name):
        if probe.subject == kubeconfig and probe.failure in kinds:
            is_of_client = probe.failure is failures.Failure.UNAUTHORIZED and KUBELET_CLIENT in machine.text(kubeconfig)
            return Proof(KUBELET_CLIENT if is_of_client else kubeconfig, probe.detail)
    return None


def other_identity(machine: Machine, path: str) -> Proof | None:
    """Prove that a kubelet's certificate is not that of a node."""
    found = machine.certificate(path)
    is_other = found and "CN=system:node:" not in found.subject
    return Proof(path.partition(" (")[0], f"{path} belongs to {found.subject}") if found and is_other else None


def missing_name(facts: Facts, machine: Machine, certificate: Certificate, name: str) -> Proof | None:
    """Prove that a server's certificate lacks a name that the cluster is set up for. Any other is a client's whim."""
    configured = settings.field(settings.of_kubeadm(facts), "apiServer", "certSANs")
    service = settings.field(facts.find(resources.SERVICES, "default/kubernetes"), "spec", "clusterIP")
    meant = [etcd_view.host(f"//{facts.endpoint}"), settings.api_address(machine), service, "kubernetes"]
    is_meant = name in meant or (isinstance(configured, list) and name in configured)
    return Proof(certificate.path, name) if is_meant and name not in certificate.names else None


def duplicate(copy: Manifest, original: Manifest) -> Proof | None:
    keys = {(meta.namespace(each.document or {}) or "default", each.name) for each in (copy, original)}
    is_same_pod = len(keys) == 1 and copy.name and not (copy.error or original.error)
    return Proof(copy.path, f"{copy.path} defines {copy.name} too") if is_same_pod and copy is not original else None


def last_words(machine: Machine, component: str, pattern: str, thing: str) -> Proof | None:
    """Prove that a component of this machine has ended with a complaint about one of its own things."""
    told = etcd_view.last_words(machine) if component == "etcd" else reading.last_unit_error(machine, component)
    return Proof(thing, told) if re.search(pattern, told) else None


def outsider(facts: Facts, machine: Machine) -> Proof | None:
    """Prove that a member is apart from a cluster that has a quorum without it."""
    cluster = etcd_view.with_quorum(facts)
    if cluster is None or len(cluster.members) < 2 or machine.etcd is None or cluster is machine.etcd:
        return None
    own = etcd_view.own_answer(machine).get("cluster_id") or machine.etcd.cluster_id
    is_apart = own != cluster.cluster_id or len(machine.etcd.members) == 1
    return Proof(etcd_view.MEMBER_DATA, f"it belongs to cluster {own:x}") if is_apart else None


def empty_seat(facts: Facts, member: Object) -> Proof | None:
    """Prove that no etcd stands behind an entry of the member list, because none has started or it was wiped."""
    thing = f"the member {member['ID']:x}"
    machine = etcd_view.machine_of(facts, member)
    if not member.get("name"):
        return Proof(thing, "it has not started")
    if machine is None or "etcd" in machine.commands or etcd_view.flags(machine):
        return None
    # A join that fails at its check of etcd leaves the other manifests.
    has_failed_join = machine.manifest("kube-apiserver") and KUBELET_KUBECONFIG not in machine.files
    return Proof(thing, "the machine was wiped") if machine.is_reset or has_failed_join else None


def lost_data(facts: Facts, machine: Machine) -> Proof | None:
    """Prove that an empty etcd has had a cluster's data. After a first `kubeadm init` has failed, it is empty too."""
    if not (machine.etcd and machine.etcd.lacks and facts.is_empty):
        return None
    for each in [machine] if machine.is_control_plane else facts.control_planes:
        # init points the kubelet at that file after it has stored its settings. Only the API can ask for kube-proxy.
        has_worked = KUBELET_CLIENT in each.text(KUBELET_KUBECONFIG) or each.container("kube-proxy")
        if has_worked or facts.style != "kubeadm":
            return Proof("the cluster's data", f"etcdctl get {machine.etcd.lacks}: no such key")
    return None


def foreign_data(facts: Facts) -> Proof | None:
    """Go by a client CA that no machine has. A rotation leaves one too, so all the Nodes must be unknown as well."""
    names = [meta.name(node) for node in facts.all(resources.NODES)]
    if not names or any(map(facts.machine_of, names)) or not any(map(settings.kubelet_kubeconfigs, facts.powered)):
        return None
    unknown = set(facts.client_authorities)
    for machine in facts.machines:
        unknown = unknown.difference(*(certificate.all_keys for certificate in machine.certificates))
    what = "it holds another cluster's data, with a CA and Nodes that belong to none of the machines"
    return Proof("etcd", what) if unknown else None


def failing_pod(pod: k8s.Pod) -> Proof | None:
    """Prove that a pod fails by itself. One that only waits for a node or for its network may be sound."""
    for status in reading.container_statuses(pod):
        state = status.get("state") or {}
        reason = settings.field(state, "waiting", "reason")
        if state and not status.get("ready") and reason not in ("ContainerCreating", "PodInitializing"):
            return Proof(pod_states.where(pod), f"its container {status['name']} is not ready")
    says = pod_states.scheduler_says(pod)
    return Proof(pod_states.where(pod), says) if re.search("Insufficient|affinity/selector", says) else None


def missing_service(facts: Facts, thing: str, service: Object) -> Proof | None:
    """Prove that a webhook or an aggregated API names a Service that does not exist."""
    key = f"{service.get('namespace')}/{service.get('name')}"
    is_missing = facts.knows("services") and not facts.find(resources.SERVICES, key)
    return Proof(thing, f'service "{service.get("name")}" not found') if is_missing else None


def failure(facts: Facts, machine: Machine, pattern: str) -> str | None:
    """Return a present error that may concern this machine. It makes a suspicion a fault, but it is no proof."""
    return next((error for error in _errors(facts, machine) if re.search(pattern, error)), None)


def _errors(facts: Facts, machine: Machine) -> Iterator[str]:
    # Every client of the cluster talks to a control plane, so all their errors count for it.
    for probe in facts.probes:
        if probe.outcome is Outcome.FAILED and (machine.is_control_plane or probe.machine == machine.name):
            yield probe.detail
    if machine.is_control_plane:
        yield facts.api_error
    if machine.etcd:
        yield machine.etcd.error
    for component in ("kubelet", *CONTROL_PLANE):
        is_stuck = machine.has_ended(component) or (facts.objects is None and component in ("etcd", "kube-apiserver"))
        for line in reversed(machine.log(component) if is_stuck else reading.recent(facts, machine.log(component))):
            yield reading.last_error([line]) or line


def weighed(seen: Seen, error: str | None) -> Seen:
    """Return a suspicion as a fault that quotes the cluster's error, or as a note that advises no change."""
    if error:
        return replace(seen, why=f"{seen.why}; the cluster shows: {error[:_QUOTE_MAX]}")
    what = f"{seen.what.partition(': ')[0]}: {seen.why}; but no failure was traced to it"
    return Seen(seen.where, what, seen.why, "suspect it if something fails, and otherwise leave it", is_note=True)
