"""Pure: finds certificates, keys and kubeconfigs that have expired, do not match or have the wrong permissions.

Most remedies here overwrite a file, so most conditions ask `evidence` whether anything fails.
"""

import functools
import re
from collections.abc import Callable, Iterator
from dataclasses import replace

from kubette.apimachinery import timestamps
from kubette.client import resources
from kubette.stdx import ip_family
from kubette.tools.doctor import commands, etcd_view, evidence, failures, links, reading, remedies, settings
from kubette.tools.doctor.facts import Certificate, Facts, Machine, Need, Outcome
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import CONTROL_PLANES, ERROR, MACHINES, POWERED, WARNING, Remedy, Seen, rule
from kubette.tools.doctor.links import Address, FilePath, link
from kubette.tools.doctor.probes import targets

SOON_S = 30 * 86400.0  # kubeadm's certificates live a year; a month is time enough to notice
_PRIVATE = re.compile(
    r"\.key$|/pki/kubelet-client-.*\.pem$|^/etc/kubernetes/[^/]+\.conf$|\.kubeconfig$|/var/lib/(kubelet|kube-proxy)/"
    r"kubeconfig$"
)
# Maps each certificate to the CA that must have signed it, in the layouts of kubeadm and of the Hard Way.
_SIGNERS = {
    "/var/lib/kubelet/pki/kubelet-client-current.pem": "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/apiserver.crt": "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/apiserver-kubelet-client.crt": "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/pki/apiserver-etcd-client.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/server.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/peer.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/etcd/healthcheck-client.crt": "/etc/kubernetes/pki/etcd/ca.crt",
    "/etc/kubernetes/pki/front-proxy-client.crt": "/etc/kubernetes/pki/front-proxy-ca.crt",
    "/etc/etcd/etcd-server.crt": "/etc/etcd/ca.crt",
    "/var/lib/kubernetes/etcd-client.crt": "/var/lib/kubernetes/etcd-ca.crt",
    "/var/lib/kubernetes/kube-api-server.crt": "/var/lib/kubernetes/ca.crt",
    "/var/lib/kubelet/kubelet.crt": "/var/lib/kubelet/ca.crt",
}
_KUBELET_CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
_KUBELET_SERVING = "/var/lib/kubelet/pki/kubelet.crt"
_WRONG_NAME = re.compile(r"x509: .*(?:, not|certificate for|wanted to match) ([\w.:-]+)")
_AUTHORITIES = ("/etc/kubernetes/pki/ca.crt", "/var/lib/kubernetes/ca.crt", "/var/lib/kubelet/ca.crt")
# Pairs the flag for a certificate of etcd or its clients with the peer's flag for the CA that must have signed it.
_TRUST = (
    ("kube-apiserver", "etcd-certfile", "etcd", "trusted-ca-file"),
    ("etcd", "cert-file", "kube-apiserver", "etcd-cafile"),
    ("kube-apiserver", "kubelet-client-certificate", "kube-apiserver", "client-ca-file"),
)
_PAIRS = (
    ("tls-cert-file", "tls-private-key-file"),
    ("etcd-certfile", "etcd-keyfile"),
    ("cert-file", "key-file"),
    ("peer-cert-file", "peer-key-file"),
)


def _by_path(machine: Machine) -> dict[str, Certificate]:
    return {certificate.path: certificate for certificate in machine.certificates}


def _inspection(path: str) -> str:
    file, _, part = path.partition(" (")
    return f"compare {file} with a kubeconfig that works" if part else commands.certificate(file)


def _by_hand(certificate: Certificate) -> str:
    if certificate.is_ca:
        return f"a new CA must reach everything that trusts this one; {_inspection(certificate.path)}"
    if certificate.path == _KUBELET_SERVING:
        return "the kubelet signs a new one when it starts without this file and its key"
    if certificate.path.startswith(settings.ROOT_KUBECONFIG):
        return "renew the kubeconfig from which this one was copied, and then run kubette doctor again"
    return "sign a new one with the CA, and restart what uses it"


def _renewal(facts: Facts, machine: Machine, path: str) -> Remedy | None:
    if path in (_KUBELET_CLIENT, f"{settings.KUBELET_KUBECONFIG} (client certificate)"):
        return remedies.sign_own_kubelet(facts, machine) or remedies.sign_worker_kubelet(facts, machine)
    if path == f"{settings.ROOT_KUBECONFIG} (client certificate)":
        return remedies.copy_admin_kubeconfig(facts, machine)
    return remedies.renew_certificates(facts, machine, path)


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
    return path.startswith(("/var/lib/kubelet/pki/", "/etc/kubernetes/kubelet.conf"))


def _proof(facts: Facts, machine: Machine, path: str, pattern: str = evidence.UNTRUSTED) -> str | None:
    """Return an error that a wrong certificate at this path would cause. A probe that has used it has the last word."""
    kubeconfig = "/etc/kubernetes/kubelet.conf" if path == _KUBELET_CLIENT else path.partition(" (")[0]
    if kubeconfig in settings.working_kubeconfigs(facts, machine):
        return None
    if refusal := _refusal(facts, machine, kubeconfig, pattern):
        return refusal
    if path.startswith("/var/lib/kubelet/kubelet.") and facts.works(Need.LOGS, machine.name):
        return None
    if path == _KUBELET_SERVING and "x509" in pattern:
        # Only an API server that verifies kubelets can object to this one.
        failed = facts.tried(Need.LOGS, Outcome.FAILED, machine.name)
        return next((each.detail for each in failed if each.failure in failures.OF_CERTIFICATE), None)
    return evidence.failure(facts, machine, pattern)


def _merged(find: Callable[[Facts], Iterator[Seen]]) -> Callable[[Facts], Iterator[Seen]]:
    """Make one case of those that the same commands cure. kubeadm's eleven certificates all end on the same day."""

    @functools.wraps(find)
    def merged(facts: Facts) -> Iterator[Seen]:
        groups = reading.grouped(find(facts), lambda seen: seen.remedy if isinstance(seen.remedy, Remedy) else seen)
        for first, *others in groups.values():
            about = sum((each.about for each in others), first.about)
            files = [topic.path for topic in dict.fromkeys(about) if isinstance(topic, FilePath)]
            more = f"; the same goes for {', '.join(files[1:])}" if files[1:] else ""
            yield replace(first, why=first.why + more, about=about)

    return merged


@rule("certificate-expired", ERROR, "a certificate has expired")
@_merged
def expired(facts: Facts) -> Iterator[Seen]:
    """Report expired certificates that are in use. The cluster's clock proves that their next handshake fails."""
    for machine in facts.machines:
        for certificate in _in_use(machine):
            if certificate.not_after <= facts.now:
                limit = f"after {timestamps.format_time(certificate.not_after)}"
                why = f"{certificate.subject} has expired"
            elif certificate.not_before > facts.now + 60:
                limit = f"before {timestamps.format_time(certificate.not_before)}"
                why = f"{certificate.subject} begins in the future"
            else:
                yield from _expired_authorities(facts, machine, certificate)
                continue
            now = timestamps.format_time(facts.now)
            what = f"x509: certificate has expired or is not yet valid: current time {now} is {limit}"
            remedy = _renewal(facts, machine, certificate.path) or _by_hand(certificate)
            about = links.of_file(machine, certificate.path)
            seen = Seen(machine.name, f"{certificate.path}: {what}", why, remedy, about=about)
            # The remedy for a kubelet replaces its files, and by default nobody verifies its serving certificate.
            if _is_the_kubelets(certificate.path):
                proof = _proof(facts, machine, certificate.path, f"{evidence.UNTRUSTED}|expired|bootstrap")
                seen = evidence.weighed(seen, proof)
            yield seen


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
        seen = Seen(machine.name, what, why, remedy, about=links.of_file(machine, bundle.path))
        if signed:
            yield replace(seen, why=f"{why}, such as {', '.join(signed)}")
        elif proof := evidence.failure(facts, machine, f"x509: .* is after {end}"):
            yield evidence.weighed(seen, proof)


@rule("certificate-expiring", WARNING, "a certificate expires soon")
@_merged
def expiring(facts: Facts) -> Iterator[Seen]:
    for machine in facts.machines:
        for certificate in _in_use(machine):
            left = certificate.not_after - facts.now
            if 0 < left < min(SOON_S, (certificate.not_after - certificate.not_before) / 3):
                what = f"{certificate.path} expires {timestamps.format_time(certificate.not_after)}"
                why = f"it expires in {int(left // 86400)} days, and is then rejected"
                if not _is_the_kubelets(certificate.path):
                    renewal = remedies.renew_certificates(facts, machine, certificate.path)
                    about = (FilePath(certificate.path),)  # It still works, so it explains no component's failure.
                    yield Seen(machine.name, what, why, renewal or _by_hand(certificate), about=about)
                elif certificate.path != _KUBELET_SERVING:
                    remedy = "the kubelet should renew it by itself: kubectl get csr; journalctl -u kubelet -n 20"
                    yield Seen(machine.name, what, why, remedy)


@rule("certificate-not-loaded", ERROR, "a component was not restarted after a renewal", POWERED)
def not_restarted(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report components that are refused although their files are good. They have read them before a renewal."""
    names = [name for name in ("kube-controller-manager", "kube-scheduler") if _is_stale(facts, machine, name)]
    effects = [link("leader-lost", "controller-behind", at=(name,)) for name in names]
    is_refused = any(each.failure is Failure.UNAUTHORIZED for each in facts.tried(Need.LOGS, Outcome.FAILED))
    if names and is_refused:  # The API server's certificate for kubelets was renewed at the same time.
        names.append("kube-apiserver")
        effects.append(link("logs-unavailable", about=Failure.UNAUTHORIZED))
    if names:
        why = "the running process is refused, although its kubeconfig on disk works"
        remedy = remedies.restart_components(machine, names) or "restart them"
        yield Seen(machine.name, f"{', '.join(names)}: Unauthorized", why, remedy, effects=tuple(effects))


def _is_stale(facts: Facts, machine: Machine, component: str) -> bool:
    refusals = [line for line in machine.log(component) if "Unauthorized" in line]
    if not refusals or refusals[-1] != machine.log(component)[-1] or not reading.recent(facts, refusals[-1:]):
        return False
    # The controllers use tokens, but the lease is read with the kubeconfig.
    is_for_lease = any(" lock" in line for line in refusals)
    kubeconfig = machine.flags(component).get("kubeconfig", "")
    return is_for_lease and machine.runs(component) and kubeconfig in settings.working_kubeconfigs(facts, machine)


@rule("certificate-signer-wrong", ERROR, "a certificate is signed by a CA that its peers do not trust", MACHINES)
def wrong_signer(facts: Facts, machine: Machine) -> Iterator[Seen]:
    known = _by_path(machine)
    for path, authority in _SIGNERS.items():
        if _is_foreign(path, authority, known):
            what = f"{path}: x509: certificate signed by unknown authority"
            why = f"it was signed by {known[path].signer or known[path].issuer}, and not by {authority}"
            remedy = f"find out which of the two was replaced: {_inspection(path)}; {_inspection(authority)}"
            signing = remedies.sign_worker_kubelet(facts, machine) if path == _KUBELET_CLIENT else None
            seen = Seen(machine.name, what, why, signing or remedy, about=links.of_file(machine, path))
            yield evidence.weighed(seen, _proof(facts, machine, path))


def _is_foreign(path: str, authority: str, known: dict[str, Certificate]) -> bool:
    """Return whether another CA has signed a certificate. This compares keys, because a CA may be in several files."""
    return path in known and authority in known and _signer_key(known[path], known) not in known[authority].all_keys


def _signer_key(leaf: Certificate, known: dict[str, Certificate]) -> str:
    return leaf.signer_key or (known[leaf.signer].key if leaf.signer in known else "")


@rule("certificate-not-trusted", ERROR, "a flag names a certificate that the peer does not trust", CONTROL_PLANES)
def trust(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Report certificates that the peer's CA has not signed. They are found by flags, whatever their file names."""
    known = _by_path(machine)
    for component, flag, judge, judge_flag in _TRUST:
        # The files may mislead, because of an intermediate CA or because the kubelets have a CA of their own.
        need = Need.WRITE if "etcd" in (component, judge) else Need.LOGS
        if facts.works(need) and not evidence.failure(facts, machine, evidence.UNTRUSTED):
            continue
        path = machine.flags(component).get(flag, "")
        authority = machine.flags(judge).get(judge_flag, "")
        if _is_foreign(path, authority, known):
            what = f"{component}: --{flag}={path}"
            why = f"this certificate was not signed by the CA of {judge} --{judge_flag}={authority}"
            remedy = f"correct one of these flags; the first is in {machine.file_to_edit(component, path)}"
            yield Seen(machine.name, what, why, remedy, about=links.of_file(machine, path))


@rule("certificate-key-mismatch", ERROR, "a certificate and its private key do not belong together", MACHINES)
def key_mismatch(facts: Facts, machine: Machine) -> Iterator[Seen]:
    known = _by_path(machine)
    pairs = {(path, path.removesuffix(".crt") + ".key") for path in known if path.endswith(".crt")}
    pairs |= {(path, path.replace("certificate)", "key)")) for path in known if path.endswith("certificate)")}
    for component in ("etcd", "kube-apiserver"):
        flags = machine.flags(component)
        pairs |= {(flags.get(certificate, ""), flags.get(key, "")) for certificate, key in _PAIRS}
    for certificate, key in sorted(pairs):
        if certificate in known and machine.keys.get(key) and machine.keys[key] not in known[certificate].all_keys:
            what = f"{certificate}, {key}: tls: private key does not match public key"
            why = "the certificate and the key belong to different key pairs"
            remedy = f"put back the one that was replaced, or sign a new pair; {_inspection(certificate)}"
            seen = Seen(machine.name, what, why, remedy, about=links.of_file(machine, certificate))
            proof = _proof(facts, machine, certificate, r"(?i)private key|key.values.mismatch")
            yield evidence.weighed(seen, proof)


@rule("service-account-key-mismatch", ERROR, "tokens are signed with a key that is not accepted", CONTROL_PLANES)
def service_account_key(facts: Facts, machine: Machine) -> Iterator[Seen]:
    known = dict(machine.keys) | {c.path: c.key for c in machine.certificates if c.path not in machine.keys}
    # During a rotation the flag is repeated, or its file has several keys.
    files = machine.flag_values("kube-apiserver", "service-account-key-file")
    if not files or not all(map(known.get, files)):
        return
    accepted = {key for path in files for key in machine.key_bundles.get(path, (known[path],))}
    for who, flag in (
        ("kube-apiserver", "service-account-signing-key-file"),
        ("kube-controller-manager", "service-account-private-key-file"),
    ):
        signing = machine.flags(who).get(flag, "")
        if known.get(signing) and known[signing] not in accepted:
            what = f"{' or '.join(files)} is not the public key of {signing}"
            why = f"tokens that {who} signs are refused: Unauthorized"
            remedy = f"give kube-apiserver the public key of {signing} as another --service-account-key-file"
            proof = evidence.failure(facts, machine, "Unauthorized|invalid bearer token")
            yield evidence.weighed(Seen(machine.name, what, why, remedy), proof)


@rule("apiserver-certificate-names", ERROR, "kube-apiserver's certificate lacks an address in use", CONTROL_PLANES)
def serving_names(facts: Facts, machine: Machine) -> Iterator[Seen]:
    path = machine.flags("kube-apiserver").get("tls-cert-file", "")
    certificate = machine.certificate(path)
    if certificate is None:
        return
    # Another control plane's own address need not be in this one's certificate.
    others = [other for other in facts.control_planes if other is not machine]
    foreign = {name for one in others for name in (one.name, one.node_name, one.address, settings.api_address(one))}
    refused = _refused_names(facts)
    missing = [name for name in refused if name not in certificate.names and name not in foreign]
    if missing:
        why = f"{path} lacks {', '.join(missing)} among its SANs, so clients that connect there refuse the server"
        remedy = remedies.add_serving_names(facts, machine, certificate, missing)
        by_hand = f"sign a new one that also keeps all its present names: {', '.join(certificate.names)}"
        effects = [link("kubeconfig-server-wrong", about=Address(name)) for name in missing]
        effects.append(link("list-failed", about=Failure.WRONG_NAME))
        if settings.field(facts.find(resources.SERVICES, "default/kubernetes"), "spec", "clusterIP") in missing:
            effects.append(link("dns-down", about=links.DNS))
            effects.append(link("pod-not-ready", at=links.addon_places(facts, links.DNS)))
        yield Seen(machine.name, refused[missing[0]], why, remedy or by_hand, effects=tuple(effects))


def _refused_names(facts: Facts) -> dict[str, str]:
    """Return each name that one of the cluster's own clients has missed in the server's certificate, with its error."""
    # The metrics API is a client too, and passes its own errors on.
    of_metrics = [probe for probe in facts.tried(Need.LIST, Outcome.FAILED) if probe.detail.endswith(" kubernetes")]
    found = (_WRONG_NAME.search(probe.detail) for probe in (*facts.tried(Need.CLIENT, Outcome.FAILED), *of_metrics))
    return {each[1]: each[0] for each in found if each}


@rule("key-permissions", WARNING, "others can read a private key or a kubeconfig", MACHINES)
def permissions(_: Facts, machine: Machine) -> Iterator[Seen]:
    # A component that is not root may read its key through the file's group.
    forbidden = 0o007 if settings.has_other_users(machine) else 0o077
    for path, file in machine.files.items():
        if _PRIVATE.search(path) and file.text and file.mode & forbidden:
            what = f"{path}: permissions 0{file.mode:o} are too open"
            remedy = remedies.make_private(machine, path) or "let only the user of its component read it"
            yield Seen(machine.name, what, "whoever reads this private key can act in its name", remedy)


def _refusal(facts: Facts, machine: Machine, path: str, pattern: str) -> str | None:
    probe = evidence.of_kubeconfig(facts, machine, path)
    return probe.detail if probe and probe.outcome is Outcome.FAILED and re.search(pattern, probe.detail) else None


@rule("kubeconfig-server-wrong", ERROR, "a kubeconfig points to a server or port where no API server is")
def kubeconfig_server(facts: Facts) -> Iterator[Seen]:
    """Report a server that is none of the known ones and does not respond. A DNS name or a virtual IP may work."""
    known = {facts.endpoint, *(ip_family.host_port(settings.api_address(m), m.api_port) for m in facts.control_planes)}
    for machine in facts.machines:
        loopbacks = ("127.0.0.1", "::1", "localhost") if machine.is_control_plane else ()
        allowed = known | {ip_family.host_port(host, machine.api_port) for host in loopbacks}
        for path in sorted(set(targets.kubeconfigs(machine)) - settings.working_kubeconfigs(facts, machine)):
            server = settings.server(machine, path)
            if not server or server.rstrip("/").removeprefix("https://") in allowed:
                continue
            why = f"the other clients use https://{facts.endpoint}, and this file names {server}"
            remedy = remedies.set_server(facts, machine, path) or ""
            # While no API server runs, the right address fails too.
            probe = evidence.of_kubeconfig(facts, machine, path) if facts.objects is not None else None
            proof = probe.detail if probe and probe.failure in (*failures.OF_CONNECTION, Failure.NOT_TLS) else None
            about = (*links.of_file(machine, path), Address(etcd_view.host(server)))
            yield evidence.weighed(Seen(machine.name, f"{path}: server: {server}", why, remedy, about=about), proof)


def _embedded(facts: Facts, machine: Machine, part: str) -> Iterator[tuple[str, Certificate]]:
    """Yield a certificate of each kubeconfig that is in use, and that is not known to work."""
    known = _by_path(machine)
    for path in targets.kubeconfigs(machine):
        if f"{path} ({part})" in known and path not in settings.working_kubeconfigs(facts, machine):
            yield path, known[f"{path} ({part})"]


def _authority_keys(facts: Facts) -> set[str]:
    keys: set[str] = set()
    for machine in facts.control_planes:
        paths = (*_AUTHORITIES, machine.flags("kube-apiserver").get("client-ca-file"))
        keys = keys.union(*(c.all_keys for c in machine.certificates if c.path in paths))
    return keys


@rule("kubeconfig-ca-mismatch", ERROR, "a kubeconfig trusts another CA than this cluster's")
def kubeconfig_authority(facts: Facts) -> Iterator[Seen]:
    keys = _authority_keys(facts)
    for machine in facts.machines if keys else ():
        for path, certificate in _embedded(facts, machine, "certificate authority"):
            if not certificate.all_keys & keys:
                what = f"{path}: x509: certificate signed by unknown authority"
                why = "its certificate-authority-data is not this cluster's CA"
                remedy = _with_current_authority(facts, machine, path) or _inspection(certificate.path)
                seen = Seen(machine.name, what, why, remedy, about=links.of_file(machine, path))
                yield evidence.weighed(seen, _refusal(facts, machine, path, "x509"))


def _with_current_authority(facts: Facts, machine: Machine, path: str) -> Remedy | None:
    if path == settings.ROOT_KUBECONFIG:
        return remedies.copy_admin_kubeconfig(facts, machine)
    if path != settings.KUBELET_KUBECONFIG:
        return remedies.renew_kubeconfig(facts, machine, path)
    # A node of an earlier cluster has that cluster's CA in its other files too, and must join again.
    own = _by_path(machine).get("/etc/kubernetes/pki/ca.crt")
    return remedies.sign_worker_kubelet(facts, machine) if own and own.all_keys & _authority_keys(facts) else None


@rule("kubeconfig-client-unknown", ERROR, "a kubeconfig's client certificate is not of this cluster")
def kubeconfig_client(facts: Facts) -> Iterator[Seen]:
    keys = _authority_keys(facts)
    for machine in facts.machines if keys else ():
        known = _by_path(machine)
        # kubeadm gives a worker the CA's certificate but not its key. The certificate is enough for verification.
        if not known.keys() & set(_AUTHORITIES):
            continue
        for path, certificate in _embedded(facts, machine, "client certificate"):
            if _signer_key(certificate, known) not in keys:
                what = f"{path}: You must be logged in to the server (Unauthorized)"
                why = f"its client certificate {certificate.subject} was not signed by this cluster's CA"
                remedy = remedies.renew_kubeconfig(facts, machine, path) or _inspection(certificate.path)
                seen = Seen(machine.name, what, why, remedy, about=links.of_file(machine, path))
                yield evidence.weighed(seen, _refusal(facts, machine, path, evidence.UNTRUSTED))
