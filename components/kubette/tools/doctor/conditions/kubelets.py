"""Pure: finds kubelets and runtimes that run, but cannot register, serve the API server or start a pod."""

import itertools
import re
from collections.abc import Iterator, Sequence

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.stdx import go_booleans
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import parts, reading, remedies, settings
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome
from kubette.tools.doctor.failures import OF_CONNECTION, Failure, classify
from kubette.tools.doctor.finding import POWERED, Seen
from kubette.tools.doctor.parts import DISCOVERY, JOIN, KUBELET, NODE, PROCESSES, REGISTRATION, RUNTIME, STREAMS

_NO_STREAMS = "kubectl logs and kubectl exec fail for the pods of this node"
_BOOTSTRAP_STEP = re.compile(r"cannot create certificate signing request|signing request was sent|skipping bootstrap")
_REGISTRATION = re.compile(r"Unable to register|(Successfully|previously) registered")
_POD_FAILURE = re.compile(r"Error syncing pod|MountVolume\.SetUp failed")
_EDIT_RUNTIME = "correct /etc/containerd/config.toml, and restart containerd"
_CRI_DISABLED = re.compile(r"""^\s*disabled_plugins\s*=\s*\[[^\]]*\bcri["'][^\]]*\]""", re.MULTILINE)
_PLUGIN_FAILURE = re.compile(r'failed to load plugin.* error="(invalid (?:[^"\\]|\\.)*)"')


@RUNTIME.outage("runtime-plugin-failed", "containerd refuses the settings of its CRI plugin", POWERED)
def plugin_failed(_: Facts, machine: Machine) -> Iterator[Seen]:
    latest_run = "\n".join(machine.journals.get("containerd", ())).rpartition("Starting containerd.service")[2]
    if (found := _PLUGIN_FAILURE.search(latest_run)) and not machine.containers:
        what = "failed to load plugin: " + found[1].replace('\\"', '"')
        why = "containerd refuses its CRI settings and runs on without CRI, so the kubelet cannot use it"
        yield Seen(machine.name, what, why, _EDIT_RUNTIME)


@RUNTIME.outage("runtime-cri-disabled", "containerd's CRI plugin is disabled", POWERED)
def cri_disabled(_: Facts, machine: Machine) -> Iterator[Seen]:
    if (found := _CRI_DISABLED.search(machine.text("/etc/containerd/config.toml"))) and not machine.containers:
        why = "containerd runs without its CRI plugin, so neither the kubelet nor crictl can use it"
        yield Seen(machine.name, " ".join(found[0].split()), why, _EDIT_RUNTIME)


def _joined(facts: Facts) -> Iterator[Machine]:
    return (machine for machine in facts.powered if not settings.is_standalone(machine))


def _recent_error(facts: Facts, machine: Machine, pattern: str) -> str:
    """Return an error that the running kubelet keeps repeating."""
    journal = machine.journals.get("kubelet", ())
    start = max((index for index, line in enumerate(journal) if line.startswith("Started kubelet.service")), default=0)
    return reading.last_error(line for line in reading.recent(facts, journal[start:]) if re.search(pattern, line))


@STREAMS.warning("kubelet-node-ip-wrong", "a kubelet's --node-ip is not an address of its machine", POWERED)
def node_ip_wrong(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if told := _recent_error(facts, machine, "failed to validate nodeIP"):
        why = f"the kubelet has a wrong --node-ip; this machine's address is {machine.address}"
        yield Seen(machine.name, told, why, "correct that flag, and restart the kubelet: systemctl cat kubelet")


@PROCESSES.error("machine-clock-wrong", "a machine's clock makes it refuse valid certificates", POWERED)
def clock_wrong(facts: Facts, machine: Machine) -> Iterator[Seen]:
    errors = "\n".join(each.detail for each in facts.tried(Need.CLIENT, Outcome.FAILED, machine.name))
    found = re.search(r"x509: .*current time (\S+) is (before|after) (\S+)", errors)
    if found is None:
        return
    is_behind = found[2] == "before"
    minutes = round(abs(reading.moment(found[1]) - facts.now) / 60)
    if minutes > 1 and is_behind == (reading.moment(found[3]) < facts.now):
        why = f"this machine's clock is {minutes} minutes {'behind' if is_behind else 'ahead of'} the cluster's"
        explains = (KUBELET, parts.KUBECONFIGS, parts.POD_CREDENTIALS)
        yield Seen(machine.name, found[0], why, "correct its clock", explains=explains)


@DISCOVERY.error("kubelet-bootstrap-stuck", "a kubelet gets no client certificate", POWERED)
def bootstrap_stuck(facts: Facts, machine: Machine) -> Iterator[Seen]:
    steps = [line for line in machine.log("kubelet") if _BOOTSTRAP_STEP.search(line)]
    is_trying = machine.runs("kubelet") or machine.has_ended("kubelet")
    is_bootstrapping = any("bootstrap" in path for path in machine.files) and is_trying
    if is_bootstrapping and steps and (found := _bootstrap_obstacle(facts, steps[-1])):
        yield Seen(machine.name, *found, explains=(JOIN, KUBELET, NODE))


def _bootstrap_obstacle(facts: Facts, line: str) -> tuple[str, str, str] | None:
    """Return the symptom, the cause and the advice for the kubelet's last step towards a client certificate."""
    if sent := re.search(r'was sent" csr="([^"]+)"', line):
        request = facts.find(resources.CERTIFICATESIGNINGREQUESTS, sent[1])
        is_for_client = get_in(request, "spec", "signerName") == "kubernetes.io/kube-apiserver-client-kubelet"
        if not request or not is_for_client or get_in(request, "status", "conditions"):
            return None
        why = "the kubelet waits for its client certificate, and nobody has approved the request"
        pending = ref("csr", request)
        return f"{pending} is Pending", why, f"check the request, and approve it: {pending.describe()}"
    told = reading.last_error(reading.recent(facts, [line]))
    if classify(told) in (Failure.UNAUTHORIZED, Failure.ANONYMOUS):
        why = "the API server does not accept the token of the kubelet's bootstrap kubeconfig"
        return told, why, "check that the token exists and has not expired, and look for --enable-bootstrap-token-auth"
    if classify(told) is Failure.FORBIDDEN:
        why = "the user of the kubelet's bootstrap kubeconfig may not ask for a certificate"
        return told, why, "bind the ClusterRole system:node-bootstrapper to that user or to its group"
    return None


@STREAMS.error("node-address-wrong", "a Node's address does not lead to its kubelet", POWERED)
def node_address_wrong(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report a Node whose address leads nowhere or to another kubelet, as with Vagrant's first interface."""
    reported = get_in(facts.find(resources.NODES, machine.node_name), "status", "addresses") or ()
    addresses = [each["address"] for each in reported if each["type"] == "InternalIP"]
    if addresses and machine.address not in addresses and _is_not_reached(facts, machine):
        why = f"the API server does not reach this kubelet at the address that it reports, so {_NO_STREAMS}"
        remedy = f"give the kubelet --node-ip={machine.address}, and restart it"
        yield Seen(machine.name, f"InternalIP: {addresses[0]}", why, remedy)


def _is_not_reached(facts: Facts, machine: Machine) -> bool:
    if failed := facts.tried(Need.LOGS, Outcome.FAILED, machine.name):
        return failed[0].failure in (Failure.TIMEOUT, Failure.NO_ROUTE)
    # Another node's kubelet responds, but knows none of this one's pods.
    untried = facts.tried(Need.LOGS, Outcome.UNTRIED, machine.name)
    finds_none = any(each.failure is Failure.NOTHING_TO_TRY for each in untried)
    pods = (pod for pod in facts.all(resources.PODS) if get_in(pod, "spec", "nodeName") == machine.node_name)
    return finds_none and any(meta.is_condition_true(pod, "Ready") and not meta.is_being_deleted(pod) for pod in pods)


@REGISTRATION.symptom("kubelet-not-registered", "a kubelet runs, but cannot register its node", POWERED)
def not_registered(facts: Facts, machine: Machine) -> Iterator[Seen]:
    outcomes = [line for line in machine.log("kubelet") if _REGISTRATION.search(line)]
    told = reading.last_error(reading.recent(facts, outcomes[-1:]))
    is_over = classify(told) in OF_CONNECTION and facts.works(Need.CLIENT, machine.name)
    is_known = any("kubelet" in probe.subject for probe in facts.failed(Need.CLIENT, machine.name))
    if told and not (is_over or is_known):
        why = "the API server is up, but the kubelet gets this error each time it tries to register its node"
        yield Seen(machine.name, told, why, names_cause=classify(told) not in OF_CONNECTION)


@STREAMS.error("kubelet-certificate-pending", "a kubelet waits for its serving certificate", _joined)
def no_serving_certificate(facts: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags("kubelet")
    asks = go_booleans.of_flag(settings.of_kubelet(machine, "rotate-server-certificates", "serverTLSBootstrap"))
    if asks and "cert-dir" not in flags and "/var/lib/kubelet/pki/kubelet-server-current.pem" not in machine.files:
        why = "with serverTLSBootstrap, it gets none until its request is approved and signed"
        request = _serving_request(facts, machine)
        remedy = remedies.approve_serving_request(facts, request) if request else None
        yield Seen(machine.name, "the kubelet has no serving certificate", why, remedy or "kubectl get csr")


def _serving_request(facts: Facts, machine: Machine) -> str | None:
    """Return the newest request for a serving certificate that this node itself has made, if it is pending."""
    wanted = (f"system:node:{machine.node_name}", "kubernetes.io/kubelet-serving")
    requests = facts.all(resources.CERTIFICATESIGNINGREQUESTS)
    own = [each for each in requests if (each["spec"].get("username"), each["spec"].get("signerName")) == wanted]
    newest = min(own, key=lambda each: reading.age_s(each, facts.now), default=None)
    return meta.name(newest) if newest and not get_in(newest, "status", "conditions") else None


@STREAMS.warning("kubelet-server-closed", "a kubelet does not serve logs and exec", _joined)
def server_closed(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if facts.works(Need.LOGS, machine.name):
        return
    remedy = settings.correction(machine, "address", "this setting")
    if settings.of_kubelet(machine, "authorization-mode", "authorization", "mode") == "AlwaysAllow":
        remedy = "leave it closed as long as its authorization mode is AlwaysAllow, which lets every client in"
    address = str(settings.of_kubelet(machine, "address", "address"))
    if address.startswith("127.") or address == "::1":
        why = f"the kubelet listens only on the loopback, so {_NO_STREAMS}"
        yield Seen(machine.name, f"address: {address}", why, remedy)
    for field in ("enableServer", "enableDebuggingHandlers"):
        if settings.kubelet_config(machine).get(field) is False:
            yield Seen(machine.name, f"{field}: false", _NO_STREAMS, remedy)


@STREAMS.error("kubelet-client-ca-wrong", "a kubelet does not trust the API server", POWERED)
def client_ca_wrong(facts: Facts, machine: Machine) -> Iterator[Seen]:
    file = settings.of_kubelet(machine, "client-ca-file", "authentication", "x509", "clientCAFile")
    authority = machine.certificate(file) if facts.failed(Need.LOGS, machine.name) else None
    # If the kubelet has the cluster's own CA, then the API server's certificate is the odd one.
    flags = itertools.product(facts.powered, ("kubelet-client-certificate", "client-ca-file"))
    shown = (server.certificate(server.flags("kube-apiserver").get(flag, "")) for server, flag in flags)
    signers = {certificate.signer_key for certificate in shown if certificate and certificate.signer_key}
    if authority and signers and signers.isdisjoint(authority.all_keys):
        why = f"this CA has not signed the API server's client certificate, so {_NO_STREAMS}"
        remedy = settings.correction(machine, "client-ca-file", "clientCAFile")
        yield Seen(machine.name, f"clientCAFile: {file}", why, remedy)


@PROCESSES.outage("static-pod-not-started", "a static pod's container cannot be started", POWERED)
def static_pod_not_started(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report a container that never ran. It has no log, so only the kubelet's journal has the cause."""
    for manifest in machine.manifests:
        pod = f"{manifest.name}-{machine.node_name}"
        is_running = any(c.pod == pod and c.state == "CONTAINER_RUNNING" for c in machine.containers)
        if manifest.error or is_running or not machine.knows_containers:
            continue
        journal = machine.journals.get("kubelet", ())
        of_file = f'path="{manifest.path}"'
        latest = next((line for line in reversed(journal) if of_file in line or f'{pod}"' in line), "")
        refusal = _recent_error(facts, machine, f"Could not process manifest.*{re.escape(of_file)}")
        if cause := (refusal if of_file in latest else _start_failure(journal, pod)):
            why = f"the kubelet cannot start the pod of {manifest.path}"
            yield Seen(machine.name, cause, why, needs=(RUNTIME, KUBELET), explains=parts.spoilt_by(manifest.component))


def _start_failure(journal: Sequence[str], pod: str) -> str:
    """Return the last cause for the newest pod of this name. An edit of its manifest gives it a new UID."""
    naming = re.compile(rf'["/]{re.escape(pod)}" (?:podUID=|\(UID: )"([^"]+)"')
    failures = [found for line in journal if _POD_FAILURE.search(line) and (found := naming.search(line))]
    newest = [found.string for found in failures if found[1] == failures[-1][1]]
    causes = [line for line in newest if "with CrashLoopBackOff" not in line]
    return reading.last_error(causes).rpartition("). Error: ")[2]
