"""Pure: finds certificates, keys and kubeconfigs that have expired, do not match or have the wrong permissions.

Files alone often mislead. A guide may be half done, or a user may have set things up in a way that no rule knows. So
most mismatches are faults only when something is seen to fail.
"""

import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from kubette.apimachinery import timestamps
from kubette.program_options.definitions import command_lines
from kubette.tools.doctor import commands, etcd_view, evidence, failures, parts, reading, remedies, settings
from kubette.tools.doctor.evidence import Proof
from kubette.tools.doctor.facts import Certificate, Facts, Machine, Need
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import CONTROL_PLANES, MACHINES, POWERED, Remedy, Seen
from kubette.tools.doctor.parts import FILES, KUBECONFIGS
from kubette.tools.doctor.probes import targets
from kubette.tools.doctor.settings import KUBELET_CLIENT, KUBELET_KUBECONFIG, ROOT_KUBECONFIG

_PRIVATE = re.compile(
    r"\.key$|/pki/kubelet-client-.*\.pem$|^/etc/kubernetes/[^/]+\.conf$|\.kubeconfig$|/var/lib/(kubelet|kube-proxy)/"
    r"kubeconfig$"
)
# Maps each certificate to the CA that must have signed it, in the layouts of kubeadm and of the Hard Way.
# `_TRUST` finds the others by their flags.
_SIGNERS = {
    KUBELET_CLIENT: "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/apiserver.crt": "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/etcd/peer.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/healthcheck-client.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/front-proxy-client.crt": "/etc/kubernetes/pki/front-proxy-ca.crt",
    "/var/lib/kubernetes/kube-api-server.crt": "/var/lib/kubernetes/ca.crt",
    "/var/lib/kubelet/kubelet.crt": "/var/lib/kubelet/ca.crt",
}
_KUBELET_SERVING = "/var/lib/kubelet/pki/kubelet.crt"
_WRONG_NAME = re.compile(r"x509: .*(?:, not|certificate for|wanted to match) ([\w.:-]+)")
_AUTHORITIES = ("/etc/kubernetes/pki/ca.crt", "/var/lib/kubernetes/ca.crt", "/var/lib/kubelet/ca.crt")
# Pairs the flag for a certificate of etcd or its clients with the peer's flag for the CA that must have signed it.
_TRUST = (
    ("kube-apiserver", "etcd-certfile", "etcd", "trusted-ca-file"),
    ("etcd", "cert-file", "kube-apiserver", "etcd-cafile"),
    ("kube-apiserver", "kubelet-client-certificate", "kube-apiserver", "client-ca-file"),
)
_TOKEN_SIGNERS = {
    "kube-apiserver": "service-account-signing-key-file",
    "kube-controller-manager": "service-account-private-key-file",
}
_KEY_FLAGS = {"tls-cert-file": "tls-private-key-file", "etcd-certfile": "etcd-keyfile", "cert-file": "key-file"}


def _in_use(machine: Machine) -> Iterator[Certificate]:
    """Yield the certificates in use. The kubelet keeps old ones, and so do users who rotate a certificate."""
    named = {*_SIGNERS, *_SIGNERS.values(), *targets.kubeconfigs(machine)}
    for component in machine.commands:
        named.update(machine.flags(component).values())
    # A kubeconfig or the kubelet's configuration may name a file too.
    texts = "".join(file.text for path, file in machine.files.items() if path.endswith(("conf", "config", "yaml")))
    for certificate in machine.certificates:
        path = certificate.path.partition(" (")[0]
        if path in named or path in texts or path.endswith(("-current.pem", _KUBELET_SERVING)):
            yield certificate


def _is_the_kubelets(path: str) -> bool:
    return path.startswith(("/var/lib/kubelet/pki/", KUBELET_KUBECONFIG))


def _error(facts: Facts, machine: Machine, path: str, pattern: str = evidence.UNTRUSTED) -> str | None:
    """Return an error that a wrong certificate at this path would cause. A probe that has used it has the last word."""
    kubeconfig = KUBELET_KUBECONFIG if path == KUBELET_CLIENT else path.partition(" (")[0]
    if kubeconfig in settings.working_kubeconfigs(facts, machine):
        return None
    if path.startswith("/var/lib/kubelet/kubelet.") and facts.works(Need.LOGS, machine.name):
        return None
    if path == _KUBELET_SERVING and "x509" in pattern:
        # Only an API server that verifies kubelets can object to this one.
        failed = facts.failed(Need.LOGS, machine.name)
        return next((each.detail for each in failed if each.failure in failures.OF_CERTIFICATE), None)
    return evidence.failure(facts, machine, pattern)


def _by_hand(machine: Machine, proof: Proof) -> str:
    if (certificate := machine.certificate(proof.thing)) and certificate.is_ca:
        return "a new CA must reach everything that trusts this one"
    if proof.thing == _KUBELET_SERVING:
        return "the kubelet signs a new one when it starts without this file and its key"
    if proof.thing.startswith(ROOT_KUBECONFIG):
        return "renew the kubeconfig from which this one was copied, and then run kubette doctor again"
    return "sign a new one with the CA, and restart what uses it"


def _by_renewal(facts: Facts, machine: Machine, proofs: Sequence[Proof]) -> Iterator[tuple[Seen, Sequence[Proof]]]:
    """Make one case of the certificates that kubeadm can renew, because they all end on the same day."""
    together = [proof for proof in proofs if remedies.renew_certificates(facts, machine, [proof])]
    for alike in filter(None, (together, *([proof] for proof in proofs if proof not in together))):
        first, *others = alike
        more = f"; the same goes for {', '.join(each.thing for each in others)}" if others else ""
        remedy = remedies.renew_certificates(facts, machine, alike) or _by_hand(machine, first)
        yield Seen(machine.name, f"{first.thing}: {first.observation}", f"peers then reject it{more}", remedy), alike


@FILES.error("certificate-expired", "a certificate has expired", MACHINES)
def expired(facts: Facts, machine: Machine) -> Iterator[Seen]:
    proofs = list(filter(None, (evidence.invalid_date(facts, each) for each in _in_use(machine))))
    for seen, alike in _by_renewal(facts, machine, proofs):
        proof = alike[0]
        own = remedies.copy_admin_kubeconfig(facts, machine, proof) or remedies.sign_own_kubelet(facts, machine, proof)
        remedy = own or remedies.sign_worker_kubelet(facts, machine, proof) or seen.remedy
        seen = replace(seen, remedy=remedy, explains=parts.reading(machine, *(each.thing for each in alike)))
        # A kubelet may use another of its certificates, and by default nobody verifies the one that it serves with.
        error = _error(facts, machine, proof.thing, f"{evidence.UNTRUSTED}|expired|bootstrap")
        yield evidence.weighed(seen, error) if _is_the_kubelets(proof.thing) else seen
    for bundle in _in_use(machine):
        yield from _expired_authorities(facts, machine, bundle) if bundle.not_after > facts.now else ()


def _expired_authorities(facts: Facts, machine: Machine, bundle: Certificate) -> Iterator[Seen]:
    """Report a file's expired CAs. Such a CA is harmless after a rotation, unless somebody still depends on it."""
    valid_keys = {member.key for member in bundle.members if member.not_after > facts.now}
    for authority in bundle.members:
        if authority.key in valid_keys:
            continue
        end = timestamps.format_time(authority.not_after)
        what = f"{bundle.path}: the CA {authority.subject} in this file expired at {end}"
        why = "whatever that CA has signed is refused"
        signed = [each.path for each in _in_use(machine) if each.signer_key == authority.key and not each.is_ca]
        remedy = "sign those certificates with a CA that is valid, or renew this CA with its own key"
        seen = Seen(machine.name, what, why, remedy, explains=parts.reading(machine, bundle.path))
        if signed:
            yield replace(seen, why=f"{why}, such as {', '.join(signed)}")
        elif error := evidence.failure(facts, machine, f"x509: .* is after {end}"):
            yield evidence.weighed(seen, error)


@FILES.warning("certificate-expiring", "a certificate expires soon", MACHINES)
def expiring(facts: Facts, machine: Machine) -> Iterator[Seen]:
    ending = (evidence.near_end(facts, each) for each in _in_use(machine) if each.path != _KUBELET_SERVING)
    for seen, (proof, *_) in _by_renewal(facts, machine, list(filter(None, ending))):
        rotation = "the kubelet should renew it by itself: kubectl get csr; journalctl -u kubelet -n 20"
        yield replace(seen, remedy=rotation) if _is_the_kubelets(proof.thing) else seen


@KUBECONFIGS.error("certificate-not-loaded", "a component was not restarted after a renewal", POWERED)
def not_restarted(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report components that are refused although their files are good. They have read them before a renewal."""
    if names := [name for name in parts.OF_LEADER if _is_stale(facts, machine, name)]:
        if any(each.failure is Failure.UNAUTHORIZED for each in facts.failed(Need.LOGS)):
            names.append("kube-apiserver")  # Its certificate for kubelets was renewed at the same time.
        why = "the running process is refused, although its kubeconfig on disk works"
        remedy = remedies.restart_components(machine, names) or "restart them"
        yield Seen(machine.name, f"{', '.join(names)}: Unauthorized", why, remedy, explains=parts.spoilt_by(*names))


def _is_stale(facts: Facts, machine: Machine, component: str) -> bool:
    refusals = [line for line in machine.log(component) if "Unauthorized" in line]
    if not refusals or refusals[-1] != machine.log(component)[-1] or not reading.recent(facts, refusals[-1:]):
        return False
    # The controllers use tokens, but the lease is read with the kubeconfig.
    is_for_lease = any(" lock" in line for line in refusals)
    kubeconfig = machine.flags(component).get("kubeconfig", "")
    return is_for_lease and machine.runs(component) and kubeconfig in settings.working_kubeconfigs(facts, machine)


@FILES.error("certificate-signer-wrong", "a certificate is signed by a CA that its peers do not trust", MACHINES)
def wrong_signer(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for path, authority in _SIGNERS.items():
        if certificate := _foreign(machine, path, authority):
            what = f"{path}: x509: certificate signed by unknown authority"
            why = f"it was signed by {certificate.issuer}, and not by {authority}"
            look = f"find out which of the two was replaced: {'; '.join(map(commands.certificate, (path, authority)))}"
            proof = evidence.refusal(facts, machine, KUBELET_KUBECONFIG, Failure.UNAUTHORIZED)
            cure = remedies.sign_worker_kubelet(facts, machine, proof) if proof and proof.thing == path else None
            seen = Seen(machine.name, what, why, cure or look, explains=parts.reading(machine, path, authority))
            yield evidence.weighed(seen, _error(facts, machine, path))


def _foreign(machine: Machine, path: str, authority: str) -> Certificate | None:
    """Return a certificate if another CA has signed it. This compares keys, because a CA may be in several files."""
    leaf = machine.certificate(path)
    trusted = machine.certificate(authority)
    return leaf if leaf and trusted and leaf.signer_key not in trusted.all_keys else None


@FILES.error("certificate-not-trusted", "a flag names a certificate that the peer does not trust", CONTROL_PLANES)
def trust(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report certificates that the peer's CA has not signed. They are found by flags, whatever their file names."""
    for component, flag, judge, judge_flag in _TRUST:
        # The files may mislead, because of an intermediate CA or because the kubelets have a CA of their own.
        need = Need.WRITE if "etcd" in (component, judge) else Need.LOGS
        if facts.works(need) and not evidence.failure(facts, machine, evidence.UNTRUSTED):
            continue
        path = machine.flags(component).get(flag, "")
        authority = machine.flags(judge).get(judge_flag, "")
        if _foreign(machine, path, authority):
            what = f"{component}: --{flag}={path}"
            why = f"this certificate was not signed by the CA of {judge} --{judge_flag}={authority}"
            remedy = "find out which of these two flags, or of their files, was changed"
            yield Seen(machine.name, what, why, remedy, explains=parts.spoilt_by("kube-apiserver"))


@FILES.error("certificate-key-mismatch", "a certificate and its private key do not belong together", MACHINES)
def key_mismatch(facts: Facts, machine: Machine) -> Iterator[Seen]:
    known = {certificate.path: certificate for certificate in machine.certificates}
    pairs = {(path, path.removesuffix(".crt") + ".key") for path in known if path.endswith(".crt")}
    pairs |= {(path, path.replace("certificate)", "key)")) for path in known if path.endswith("certificate)")}
    for component in ("etcd", "kube-apiserver"):
        flags = machine.flags(component)
        for prefix, (certificate, key) in itertools.product(("", "peer-"), _KEY_FLAGS.items()):
            pairs.add((flags.get(prefix + certificate, ""), flags.get(prefix + key, "")))
    for certificate, key in sorted(pairs):
        if certificate in known and machine.key(key) and machine.key(key) not in known[certificate].all_keys:
            what = f"{certificate}, {key}: tls: private key does not match public key"
            why = "the certificate and the key belong to different key pairs"
            remedy = "find out which of the two was replaced"
            seen = Seen(machine.name, what, why, remedy, explains=parts.reading(machine, certificate))
            yield evidence.weighed(seen, _error(facts, machine, certificate, r"(?i)private key|key.values.mismatch"))


@FILES.error("service-account-key-mismatch", "tokens are signed with a key that is not accepted", CONTROL_PLANES)
def service_account_key(facts: Facts, machine: Machine) -> Iterator[Seen]:
    known: dict[str, tuple[str, ...]] = {**{c.path: (c.key,) for c in machine.certificates}, **machine.keys}
    # During a rotation the flag is repeated, or its file has several keys.
    files = command_lines.all_values(machine.commands.get("kube-apiserver", ())).get("service-account-key-file")
    if not files or not all(path in known and all(known[path]) for path in files):
        return
    accepted = {key for path in files for key in known[path]}
    for who, flag in _TOKEN_SIGNERS.items():
        signing = machine.flags(who).get(flag, "")
        if machine.key(signing) and machine.key(signing) not in accepted:
            what = f"{' or '.join(files)} is not the public key of {signing}"
            why = f"tokens that {who} signs are refused: Unauthorized"
            remedy = f"give kube-apiserver the public key of {signing} as another --service-account-key-file"
            seen = Seen(machine.name, what, why, remedy, explains=(parts.API,))
            yield evidence.weighed(seen, evidence.failure(facts, machine, "Unauthorized|invalid bearer token"))


@FILES.error("apiserver-certificate-names", "kube-apiserver's certificate lacks an address in use", CONTROL_PLANES)
def serving_names(facts: Facts, machine: Machine) -> Iterator[Seen]:
    certificate = machine.certificate(machine.flags("kube-apiserver").get("tls-cert-file", ""))
    if certificate is None:
        return
    refused = _refused_names(facts)
    if proofs := list(filter(None, (evidence.missing_name(facts, machine, certificate, name) for name in refused))):
        missing = [proof.observation for proof in proofs]
        why = f"{certificate.path} lacks {', '.join(missing)} among its SANs, so clients that connect there refuse it"
        by_hand = f"sign a new one that also keeps all its present names: {', '.join(certificate.names)}"
        remedy = remedies.add_serving_names(facts, machine, proofs) or by_hand
        yield Seen(machine.name, refused[missing[0]], why, remedy, explains=(parts.API,))


def _refused_names(facts: Facts) -> dict[str, str]:
    """Return each name that one of the cluster's own clients has missed in the server's certificate, with its error."""
    # The metrics API is a client too, and passes its own errors on.
    of_metrics = [probe for probe in facts.failed(Need.LIST) if probe.detail.endswith(" kubernetes")]
    found = (_WRONG_NAME.search(probe.detail) for probe in (*facts.failed(Need.CLIENT), *of_metrics))
    return {each[1]: each[0] for each in found if each}


@FILES.warning("key-permissions", "others can read a private key or a kubeconfig", MACHINES)
def permissions(_: Facts, machine: Machine) -> Iterator[Seen]:
    # A component that is not root may read its key through the file's group.
    forbidden = 0o007 if settings.has_other_users(machine) else 0o077
    for path, file in machine.files.items():
        if _PRIVATE.search(path) and file.text and file.mode & forbidden:
            what = f"{path}: permissions 0{file.mode:o} are too open"
            remedy = remedies.make_private(machine, path) or "let only the user of its component read it"
            yield Seen(machine.name, what, "whoever reads this private key can act in its name", remedy)


def _refused(facts: Facts, *kinds: Failure) -> Iterator[tuple[Machine, Proof]]:
    """Yield the kubeconfigs with which a request fails in one of these ways."""
    for machine in facts.powered:
        proofs = (evidence.refusal(facts, machine, path, *kinds) for path in targets.kubeconfigs(machine))
        yield from ((machine, proof) for proof in proofs if proof)


def _of_kubeconfig(machine: Machine, proof: Proof, why: str, cure: Remedy | None) -> Seen:
    remedy = cure or f"compare {proof.thing} with a kubeconfig that works"
    explains = parts.reading(machine, proof.thing)
    return Seen(machine.name, f"{proof.thing}: {proof.observation}", why, remedy, explains=explains)


@KUBECONFIGS.error("kubeconfig-server-wrong", "a kubeconfig points to a server or port where no API server is")
def kubeconfig_server(facts: Facts) -> Iterator[Seen]:
    known = {f"https://{facts.endpoint}", *map(settings.own_server, facts.control_planes)}
    for machine, proof in _refused(facts, *failures.OF_CONNECTION, Failure.NOT_TLS, Failure.WRONG_NAME):
        server = settings.server(machine, proof.thing)
        is_own = server.endswith(f":{machine.api_port}") and etcd_view.is_loopback(server) and machine.is_control_plane
        if server.rstrip("/") not in known and (not is_own or "x509" in proof.observation):
            why = f"the other clients use https://{facts.endpoint}, and this file names {server}"
            yield _of_kubeconfig(machine, proof, why, remedies.set_server(facts, machine, proof))


def _is_trusted(facts: Facts, keys: set[str]) -> bool:
    """Return whether one of these keys is that of this cluster's CA, or the doctor has found no such CA."""
    own: list[Certificate | None] = []
    for machine in facts.control_planes:
        own += map(machine.certificate, (*_AUTHORITIES, machine.flags("kube-apiserver").get("client-ca-file", "")))
    return not any(own) or any(each.all_keys & keys for each in own if each)


@KUBECONFIGS.error("kubeconfig-ca-mismatch", "a kubeconfig trusts another CA than this cluster's")
def kubeconfig_authority(facts: Facts) -> Iterator[Seen]:
    for machine, proof in _refused(facts, Failure.UNVERIFIED):
        trusted = machine.certificate(f"{proof.thing} (certificate authority)")
        if trusted is None or _is_trusted(facts, trusted.all_keys):
            continue
        cure = remedies.copy_admin_kubeconfig(facts, machine, proof) or remedies.renew_kubeconfig(facts, machine, proof)
        # A node of an earlier cluster has that cluster's CA in its other files too, and must join again.
        if (own := machine.certificate(_AUTHORITIES[0])) and _is_trusted(facts, own.all_keys):
            cure = cure or remedies.sign_worker_kubelet(facts, machine, proof)
        yield _of_kubeconfig(machine, proof, "its certificate-authority-data is not this cluster's CA", cure)


@KUBECONFIGS.error("kubeconfig-client-unknown", "a kubeconfig's client certificate is not of this cluster")
def kubeconfig_client(facts: Facts) -> Iterator[Seen]:
    for machine, proof in _refused(facts, Failure.UNAUTHORIZED):
        client = machine.certificate(f"{proof.thing} (client certificate)")
        # kubeadm gives a worker the CA's certificate but not its key. The certificate is enough for verification.
        if client and any(map(machine.certificate, _AUTHORITIES)) and not _is_trusted(facts, {client.signer_key}):
            why = f"its client certificate {client.subject} was not signed by this cluster's CA"
            yield _of_kubeconfig(machine, proof, why, remedies.renew_kubeconfig(facts, machine, proof))
