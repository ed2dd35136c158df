"""Pure: every command with which the doctor tells a user to change something.

A condition may use a remedy only if scripts/judging/breakages.yaml has a breakage for that pair. A test applies each
breakage, types the remedy as it is printed, and sees the symptom go. All other advice only says where to look.

A remedy takes its values from the cluster's own configuration. It replaces only what a `Proof` names, and saves that
first. It returns None if the cluster lacks something that its commands need.
"""

import posixpath
import re
from collections.abc import Sequence

from kubette.client import resources
from kubette.stdx import go_booleans, ip_family
from kubette.stdx.shell_quoting import command, join, quote
from kubette.tools.doctor import parts, settings
from kubette.tools.doctor.evidence import Proof
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.finding import COMPUTER, Remedy
from kubette.tools.doctor.settings import ADMIN_KUBECONFIG, KUBELET_CLIENT, KUBELET_KUBECONFIG, ROOT_KUBECONFIG

_PKI = "/etc/kubernetes/pki"
# The directory is new each time, so a remedy that is typed twice does not overwrite what it has saved.
_MAKE_ASIDE = "aside=$(mktemp -d /root/aside-XXXX)"
_KUBECONFIGS = re.compile(r"/etc/kubernetes/(admin|super-admin|scheduler|controller-manager)\.conf")
_API_CLIENTS = ("kubelet", "kube-controller-manager", "kube-scheduler", "kube-proxy", "coredns")
_LEAVES = {
    "ca": re.compile(rf"{_PKI}/apiserver(-kubelet-client)?\.crt|{_KUBECONFIGS.pattern} \(client certificate\)"),
    "etcd/ca": re.compile(rf"{_PKI}/(apiserver-etcd-client|etcd/(server|peer|healthcheck-client))\.crt"),
    "front-proxy-ca": re.compile(rf"{_PKI}/front-proxy-client\.crt"),
}


def _on(machine: str, name: str, *lines: str, caution: str = "", restarts: Sequence[str] = ()) -> Remedy:
    return Remedy(name, machine, lines, caution, parts.spoilt_by(*restarts))


def _rewriting(machine: Machine, name: str, proofs: Sequence[Proof], *lines: str, caution: str = "") -> Remedy:
    """Save files, change them with these lines, and restart the components that read them."""
    paths = {proof.thing.partition(" (")[0] for proof in proofs}
    readers = machine.readers(*paths)
    keys = {path.replace(".crt", ".key") for path in paths} & machine.keys.keys()  # kubeadm replaces those too.
    steps = [_MAKE_ASIDE, f"cp -a {join(sorted(paths | keys))} $aside", *lines, *_restart(machine, readers)]
    return _on(machine.name, name, *steps, caution=caution, restarts=readers)


def _kubette(facts: Facts, name: str, verb: str, *operands: str) -> Remedy:
    flags = ["--name", facts.name] if facts.name else []
    return _on(COMPUTER, name, command(f"kubette {verb}", *operands, flags=flags))


def _kubectl(facts: Facts, name: str, verb: str, operand: str, *flags: str, caution: str = "") -> Remedy | None:
    """Run kubectl on a control plane. On the host, its current context may be another cluster."""
    if facts.copy:  # On the host, a line for the machine could reach the original.
        return _on(COMPUTER, name, command(f"{facts.copy.kubectl} {verb}", operand, flags=flags), caution=caution)
    for machine in facts.control_planes:
        working = settings.working_kubeconfigs(facts, machine)
        for path in (ADMIN_KUBECONFIG, "/var/lib/kubernetes/admin.kubeconfig"):
            if path in working:
                is_default = settings.in_file(machine, path) == settings.in_file(machine, ROOT_KUBECONFIG)
                chosen = flags if is_default and ROOT_KUBECONFIG in working else (*flags, f"--kubeconfig={path}")
                return _on(machine.name, name, command(f"kubectl {verb}", operand, flags=chosen), caution=caution)
    return None


def _with_kubeadm(facts: Facts) -> list[Machine]:
    """Return the control planes on which kubeadm can read the cluster's configuration."""
    machines = facts.control_planes if settings.of_kubeadm(facts) else ()
    return [machine for machine in machines if ADMIN_KUBECONFIG in settings.working_kubeconfigs(facts, machine)]


def _can_sign(facts: Facts, machine: Machine, authority: str = "ca") -> bool:
    """Return whether a machine has a valid CA with its key, and the API server's certificate shows it to be in use."""
    ca = machine.certificate(f"{_PKI}/{authority}.crt")
    serving = machine.certificate(machine.flags("kube-apiserver").get("tls-cert-file", ""))
    if ca is None or serving is None or machine.state != "running":
        return False
    is_in_use = authority != "ca" or serving.signer_key == ca.key
    has_key = machine.key(f"{_PKI}/{authority}.key") == ca.key
    return is_in_use and has_key and ca.not_before <= facts.now < ca.not_after


def _restart(machine: Machine, components: Sequence[str]) -> list[str]:
    """Return the commands that restart components. The kubelet starts a static pod's stopped container again."""
    units = [name for name in components if settings.field(machine.units, name, "LoadState") == "loaded"]
    lines = [command("systemctl restart", name) for name in units if not machine.manifest(name)]
    if names := "|".join(name for name in components if machine.manifest(name) or machine.container(name)):
        running = command("crictl ps -q --namespace kube-system", flags=["--name", f"^({names})$"])
        lines.append(f"{running} | xargs -r crictl stop --timeout 10")
    return lines


def start_cluster(facts: Facts) -> Remedy:
    return _kubette(facts, "start-cluster", "up")


def start_machine(facts: Facts, machine: Machine) -> Remedy:
    return _kubette(facts, "start-machine", "machine start", machine.name)


def resume_machine(facts: Facts, machine: Machine) -> Remedy:
    return _kubette(facts, "resume-machine", "machine resume", machine.name)


def heal_faults(facts: Facts) -> Remedy:
    return _kubette(facts, "heal-faults", "chaos heal")


def start_unit(machine: Machine, unit: str) -> Remedy:
    return _on(machine.name, "start-unit", command("systemctl start", unit))


def reload_unit(machine: Machine, unit: str) -> Remedy:
    caution = f"this puts the edit into effect, so read it first: {command('systemctl cat', unit)}"
    lines = ("systemctl daemon-reload", command("systemctl restart", unit))
    return _on(machine.name, "reload-unit", *lines, caution=caution, restarts=[unit])


def enable_unit(machine: Machine, unit: str) -> Remedy:
    return _on(machine.name, "enable-unit", command("systemctl enable", unit))


def unmask_unit(machine: Machine, unit: str) -> Remedy:
    return _on(machine.name, "unmask-unit", command("systemctl unmask", unit), command("systemctl enable --now", unit))


def turn_swap_off(machine: Machine, proof: Proof) -> Remedy:
    comment_out = rf"sed -i -E 's/^[^#]*\sswap\s/#&/' {proof.thing}"
    caution = "to keep the swap, set failSwapOn: false in the kubelet's configuration instead"
    lines = ("swapoff -a", comment_out, "systemctl restart kubelet")
    return _rewriting(machine, "turn-swap-off", [proof], *lines, caution=caution)


def restart_components(machine: Machine, components: Sequence[str]) -> Remedy | None:
    if any(map(machine.manifest, components)) and not machine.runs("kubelet"):
        return None
    lines = _restart(machine, components)
    return _on(machine.name, "restart-components", *lines, restarts=components) if lines else None


def restart_api_clients(facts: Facts) -> Remedy | None:
    """Restart every component that watches the API, on all machines."""
    first = next(machine for machine in facts.powered if machine.is_control_plane)  # One has reported them.
    lines: list[str] = []
    for machine in facts.powered:
        own = _restart(machine, [name for name in _API_CLIENTS if machine.runs(name)])
        lines += own if machine is first else [command("ssh", machine.name, line) for line in own]
    caution = "also restart your own operators and network plugin"
    return _on(first.name, "restart-api-clients", *lines, caution=caution) if lines else None


def register_node(machine: Machine) -> Remedy:
    caution = "leave this out if you are retiring the machine; the new Node lacks labels and taints that you added"
    return _on(machine.name, "register-node", "systemctl restart kubelet", caution=caution, restarts=["kubelet"])


def join_worker(facts: Facts, machine: Machine) -> Remedy | None:
    peers = _with_kubeadm(facts)
    if not peers or f"{_PKI}/ca.crt" in machine.files:
        return None
    token = f"kubeadm token create --print-join-command --kubeconfig={ADMIN_KUBECONFIG}"
    lines = (f"join=$(ssh {quote(peers[0].name)} {token})", f"$join --node-name={quote(machine.node_name)}")
    return _on(machine.name, "join-worker", *lines)


def make_private(machine: Machine, path: str) -> Remedy | None:
    is_safe = not settings.has_other_users(machine)
    return _on(machine.name, "make-private", command("chmod go-rwx", path)) if is_safe else None


def give_data_to_etcd(machine: Machine, user: str, path: str) -> Remedy:
    lines = (command("chown -R", f"{user}:", path), "systemctl reset-failed etcd", "systemctl restart etcd")
    return _on(machine.name, "give-data-to-etcd", *lines)


def move_manifests_aside(machine: Machine, proofs: Sequence[Proof]) -> Remedy:
    caution = "the manifest that stays then takes effect, so compare the files first"
    move = f"mv {join(proof.thing for proof in proofs)} $aside"
    return _on(machine.name, "move-manifests-aside", _MAKE_ASIDE, move, caution=caution)


def _stored(config_map: str, template: str) -> str:
    return f"kubectl --kubeconfig={ADMIN_KUBECONFIG} -n kube-system get configmap {config_map} -o jsonpath='{template}'"


def _phase(words: str, *more_documents: str) -> list[str]:
    """Return the commands for a phase of kubeadm init. Without --config, it would use kubeadm's defaults."""
    return [
        "config=$(mktemp)",
        _stored("kubeadm-config", "{.data.ClusterConfiguration}") + " >$config",
        *(f"{line} >>$config" for line in more_documents),
        f"kubeadm init phase {words} --config=$config",
    ]


def write_manifest(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    component = posixpath.basename(proof.thing).removesuffix(".yaml")
    # The other manifests depend on the node's address and on etcd's members, which the stored configuration lacks.
    if component not in ("kube-scheduler", "kube-controller-manager") or machine not in _with_kubeadm(facts):
        return None
    caution = "if you still have the file, put it back instead, because the new one lacks your edits and patches"
    lines = _phase(f"control-plane {component.removeprefix('kube-')}")
    return _on(machine.name, "write-manifest", *lines, caution=caution)


def install_dns(facts: Facts) -> Remedy | None:
    is_of_kubeadm = settings.field(settings.dns_service(facts), "metadata", "name") in (None, "kube-dns")
    if not is_of_kubeadm or facts.find(resources.DEPLOYMENTS, "kube-system/coredns"):
        return None  # The phase would overwrite what is there.
    machines = _with_kubeadm(facts)
    return _on(machines[0].name, "install-dns", *_phase("addon coredns")) if machines else None


def install_proxy(facts: Facts) -> Remedy | None:
    has_settings = settings.field(facts.find(resources.CONFIGMAPS, "kube-system/kube-proxy"), "data", "config.conf")
    has_endpoint = settings.of_kubeadm(facts).get("controlPlaneEndpoint")
    for machine in _with_kubeadm(facts) if has_settings else ():
        # Without an endpoint, kubeadm points kube-proxy at the machine's default address and port.
        if has_endpoint or facts.endpoint == ip_family.host_port(machine.address, 6443):
            own = _stored("kube-proxy", r'{"\n---\n"}{.data.config\.conf}')
            return _on(machine.name, "install-proxy", *_phase("addon kube-proxy", own))
    return None


def _is_renewable(facts: Facts, machine: Machine, path: str) -> bool:
    authority = next((name for name, leaves in _LEAVES.items() if leaves.fullmatch(path)), None)
    # Without a kubelet, nothing would start the stopped containers again.
    return authority is not None and _can_sign(facts, machine, authority) and machine.runs("kubelet")


def renew_certificates(facts: Facts, machine: Machine, proofs: Sequence[Proof]) -> Remedy | None:
    paths = {proof.thing for proof in proofs}
    if not paths or not all(_is_renewable(facts, machine, path) for path in paths):
        return None
    names = sorted(re.sub(r"^/etc/kubernetes/(pki/)?|\.crt$| \(.*", "", path).replace("/", "-") for path in paths)
    if all(each.path in paths for each in machine.certificates if _is_renewable(facts, machine, each.path)):
        names = ["all"]
    lines = [command("kubeadm certs renew", name) for name in names]
    return _rewriting(machine, "renew-certificates", proofs, *lines)


def renew_kubeconfig(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    client = f"{proof.thing} (client certificate)"
    if not (machine.certificate(client) and _is_renewable(facts, machine, client)):
        return None
    renew = command("kubeadm certs renew", posixpath.basename(proof.thing))
    return _rewriting(machine, "renew-kubeconfig", [proof], renew)


def copy_admin_kubeconfig(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    old = machine.certificate(f"{ROOT_KUBECONFIG} (client certificate)")
    new = machine.certificate(f"{ADMIN_KUBECONFIG} (client certificate)")
    users = settings.in_file(machine, ROOT_KUBECONFIG).get("users")
    is_same_login = old and new and old.subject == new.subject and isinstance(users, list) and len(users) == 1
    has_source = ADMIN_KUBECONFIG in settings.working_kubeconfigs(facts, machine)
    if not (proof.thing.startswith(ROOT_KUBECONFIG) and is_same_login and has_source):
        return None
    copy = f"cp --remove-destination {ADMIN_KUBECONFIG} {ROOT_KUBECONFIG}"
    return _rewriting(machine, "copy-admin-kubeconfig", [proof], copy)


def set_server(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    clusters = settings.in_file(machine, proof.thing).get("clusters")
    url = f"https://{facts.endpoint}"
    working = {settings.server(m, each) for m in facts.powered for each in settings.working_kubeconfigs(facts, m)}
    # The user's own kubeconfig may be meant for another cluster.
    if proof.thing == ROOT_KUBECONFIG or url not in working or not isinstance(clusters, list) or len(clusters) != 1:
        return None
    name = str(settings.field(clusters[0], "name"))
    change = command("kubectl config set-cluster", name, flags=[f"--server={url}", f"--kubeconfig={proof.thing}"])
    return _rewriting(machine, "set-server", [proof], change)


def add_serving_names(facts: Facts, machine: Machine, proofs: Sequence[Proof]) -> Remedy | None:
    old = machine.certificate(proofs[0].thing)
    if old is None or old.path != f"{_PKI}/apiserver.crt" or not _is_renewable(facts, machine, old.path):
        return None
    stored = settings.of_kubeadm(facts)
    configured = settings.field(stored, "apiServer", "certSANs")
    names = [*old.names, *(proof.observation for proof in proofs)]
    names += map(str, configured if isinstance(configured, list) else ())
    flags = {
        "apiserver-advertise-address": settings.api_address(machine),
        "control-plane-endpoint": facts.endpoint,
        "service-cidr": machine.flags("kube-apiserver").get("service-cluster-ip-range"),
        "service-dns-domain": settings.field(stored, "networking", "dnsDomain"),
        "apiserver-cert-extra-sans": ",".join(dict.fromkeys(names)),
    }
    make = f"kubeadm init phase certs apiserver {join(f'--{flag}={value}' for flag, value in flags.items() if value)}"
    return _rewriting(machine, "add-serving-names", proofs, f"rm {old.path} {_PKI}/apiserver.key", make)


def sign_own_kubelet(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    """Give a control plane's kubelet new credentials. This needs no API server, which may be waiting for it."""
    if not _can_sign(facts, machine):
        return None
    address = settings.api_address(machine)
    flags = [
        f"--node-name={machine.node_name}",
        f"--apiserver-advertise-address={address}",
        f"--apiserver-bind-port={machine.api_port}",
        f"--control-plane-endpoint={facts.endpoint or ip_family.host_port(address, machine.api_port)}",
    ]
    make = f"kubeadm init phase kubeconfig kubelet --kubeconfig-dir=$aside/new {join(flags)}"
    return _with_new_kubelet_conf(machine, "sign-own-kubelet", proof, make)


def sign_worker_kubelet(facts: Facts, machine: Machine, proof: Proof) -> Remedy | None:
    signer = next((each for each in _with_kubeadm(facts) if _can_sign(facts, each)), None)
    if signer is None:
        return None
    user = f"--client-name=system:node:{machine.node_name}"
    sign = command("kubeadm kubeconfig user --org=system:nodes", flags=[user])
    remote = command("ssh", signer.name, sign)  # The signer's shell reads the line again, so it is quoted twice.
    return _with_new_kubelet_conf(machine, "sign-worker-kubelet", proof, f"{remote} >$aside/new/kubelet.conf")


def _with_new_kubelet_conf(machine: Machine, name: str, proof: Proof, make: str) -> Remedy | None:
    """Replace the kubelet's kubeconfig or its certificate. It takes a new certificate only from a kubeconfig."""
    flags = machine.flags("kubelet")
    has_usual_files = flags.get("kubeconfig", KUBELET_KUBECONFIG) == KUBELET_KUBECONFIG and "cert-dir" not in flags
    rotates = go_booleans.of_flag(settings.of_kubelet(machine, "rotate-certificates", "rotateCertificates"))
    wrong = proof.thing.partition(" (")[0]
    if not has_usual_files or not rotates or wrong not in (KUBELET_KUBECONFIG, KUBELET_CLIENT):
        return None
    old = [path for path in dict.fromkeys((KUBELET_KUBECONFIG, wrong)) if path in machine.files]
    # The kubeconfig must name the file that the kubelet rotates, or it expires again in a year. kubeadm's phase
    # kubelet-finalize makes this edit, but it refuses to run on a node without the CA's key.
    finish = f"sed -i -E 's#(client-certificate|client-key)-data: .*#\\1: {KUBELET_CLIENT}#' {KUBELET_KUBECONFIG}"
    if wrong == KUBELET_CLIENT and KUBELET_CLIENT in machine.text(KUBELET_KUBECONFIG):
        finish = f"cp -a $aside/kubelet.conf {KUBELET_KUBECONFIG}"
    lines = [
        _MAKE_ASIDE,
        "mkdir $aside/new",
        make,  # If this fails, nothing has been touched.
        *([f"mv {' '.join(old)} $aside"] if old else []),
        f"install -m 600 $aside/new/kubelet.conf {KUBELET_KUBECONFIG}",
        "systemctl restart kubelet",
        f"timeout 90 sh -c 'until test -e {KUBELET_CLIENT}; do sleep 1; done'",
        finish,
        "systemctl restart kubelet",
    ]
    return _on(machine.name, name, *lines, restarts=["kubelet"])


def bind_administrators(facts: Facts) -> Remedy | None:
    path = "/etc/kubernetes/super-admin.conf"
    group = "kubeadm:cluster-admins"
    for machine in facts.control_planes:
        has_rbac = "RBAC" in machine.flags("kube-apiserver").get("authorization-mode", "")
        if has_rbac and path in settings.working_kubeconfigs(facts, machine):
            binding = f"clusterrolebinding {group} --clusterrole=cluster-admin --group={group}"
            return _on(machine.name, "bind-administrators", f"kubectl --kubeconfig={path} create {binding}")
    return None


def free_etcd_space(facts: Facts, revision: int) -> Remedy | None:
    names = {"endpoints": "etcd-servers", "cacert": "etcd-cafile", "cert": "etcd-certfile", "key": "etcd-keyfile"}
    for machine in facts.powered:
        flags = machine.flags("kube-apiserver")
        if not revision or not machine.etcd or machine.etcd.error or "etcd-servers" not in flags:
            continue
        etcdctl = join(["etcdctl", *(f"--{ours}={flags[its]}" for ours, its in names.items() if its in flags)])
        lines = [
            f"etcdctl={quote(f'{etcdctl} --command-timeout=60s')}",
            # The compaction fails if the API server has got there first, and the rest is needed all the same.
            f"{{ $etcdctl compact --physical {revision}; $etcdctl defrag --cluster; }}",
            "$etcdctl alarm disarm",
        ]
        caution = "this drops the keys' history; if the alarm returns, the data needs a larger --quota-backend-bytes"
        return _on(machine.name, "free-etcd-space", *lines, caution=caution)
    return None


def uncordon(facts: Facts, node: str) -> Remedy | None:
    return _kubectl(facts, "uncordon", "uncordon", node, caution="finish the node's maintenance first")


def scale_dns(facts: Facts) -> Remedy | None:
    return _kubectl(facts, "scale-dns", "-n kube-system scale deployment", "coredns", "--replicas=2")


def restart_system_pods(facts: Facts, workload: str) -> Remedy | None:
    return _kubectl(facts, "restart-system-pods", "-n kube-system rollout restart", workload)


def approve_serving_request(facts: Facts, request: str) -> Remedy | None:
    caution = f"first check that it asks only for the node's own names: {command('kubectl describe csr', request)}"
    return _kubectl(facts, "approve-serving-request", "certificate approve", request, caution=caution)


def undo_rollout(facts: Facts, namespace: str, name: str, revision: int, proof: Proof) -> Remedy | None:
    flags = ("-n", namespace, f"--to-revision={revision}")
    caution = f"this gives up the new revision, whose {proof.thing} fails, and returns to the one that serves"
    return _kubectl(facts, "undo-rollout", "rollout undo", f"deployment/{name}", *flags, caution=caution)
