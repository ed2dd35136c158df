"""What `kubeadm init` prints, writes and stores."""

import os
import re
import shutil
import socket

import pytest
from cryptography import x509

from harness.clusters.kubeadm_fakes import CLUSTER_INFO, SECRETS
from harness.clusters.kubeadm_machine import (
    COMPONENTS,
    CRI,
    KEY,
    KUBELET_CERTIFICATE,
    TOKEN,
    assert_printed,
    lines,
    parsed,
)
from kubette.kubeadm.certificates import pki

pytestmark = pytest.mark.root

QUICK = {"kubernetesVersion": "v1.34.0", "encryptionAlgorithm": "ECDSA-P256"}
SERVER = x509.ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = x509.ExtendedKeyUsageOID.CLIENT_AUTH
AUTHORITIES = {
    "pki/ca.crt": "CN=kubernetes",
    "pki/front-proxy-ca.crt": "CN=front-proxy-ca",
    "pki/etcd/ca.crt": "CN=etcd-ca",
}
LEAVES = {
    "pki/apiserver.crt": ("ca", "CN=kube-apiserver", [SERVER]),
    "pki/apiserver-kubelet-client.crt": ("ca", "CN=kube-apiserver-kubelet-client,O=kubeadm:cluster-admins", [CLIENT]),
    "pki/front-proxy-client.crt": ("front-proxy-ca", "CN=front-proxy-client", [CLIENT]),
    "pki/etcd/server.crt": ("etcd/ca", "CN=cp", [SERVER, CLIENT]),
    "pki/etcd/peer.crt": ("etcd/ca", "CN=cp", [SERVER, CLIENT]),
    "pki/etcd/healthcheck-client.crt": ("etcd/ca", "CN=kube-etcd-healthcheck-client", [CLIENT]),
    "pki/apiserver-etcd-client.crt": ("etcd/ca", "CN=kube-apiserver-etcd-client", [CLIENT]),
    "admin.conf": ("ca", "CN=kubernetes-admin,O=kubeadm:cluster-admins", [CLIENT]),
    "super-admin.conf": ("ca", "CN=kubernetes-super-admin,O=system:masters", [CLIENT]),
    "controller-manager.conf": ("ca", "CN=system:kube-controller-manager", [CLIENT]),
    "scheduler.conf": ("ca", "CN=system:kube-scheduler", [CLIENT]),
}


def test_init_tells_each_step(first_init):
    steps, _, advice = first_init.out.partition("Your Kubernetes control-plane has initialized successfully!")
    assert_printed(
        steps,
        f"""
        [init] Using Kubernetes version: v1.34.0
        [preflight] Running pre-flight checks
        [preflight] Pulling images required …
        [preflight] This might take a minute or two…
        [preflight] You can also perform this action beforehand …
        [certs] Using certificateDir folder "/etc/kubernetes/pki"
        [certs] Generating "ca" certificate and key
        [certs] Generating "apiserver" certificate and key
        [certs] apiserver serving cert … names [cp kubernetes ….cluster.local lb.test] and IPs [10.96.0.1 192.0.2.10]
        [certs] Generating "apiserver-kubelet-client" …
        [certs] Generating "front-proxy-ca" …
        [certs] Generating "front-proxy-client" …
        [certs] Generating "etcd/ca" …
        [certs] Generating "etcd/server" …
        [certs] etcd/server serving cert is signed for DNS names [cp localhost] and IPs [192.0.2.10 127.0.0.1 ::1]
        [certs] Generating "etcd/peer" …
        [certs] etcd/peer serving cert is signed for DNS names [cp localhost] and IPs [192.0.2.10 127.0.0.1 ::1]
        [certs] Generating "etcd/healthcheck-client" …
        [certs] Generating "apiserver-etcd-client" …
        [certs] Generating "sa" key and public key
        [kubeconfig] Using kubeconfig folder "/etc/kubernetes"
        [kubeconfig] Writing "admin.conf" kubeconfig file
        [kubeconfig] Writing "super-admin.conf" …
        [kubeconfig] Writing "kubelet.conf" …
        [kubeconfig] Writing "controller-manager.conf" …
        [kubeconfig] Writing "scheduler.conf" …
        [etcd] Creating static Pod manifest for local etcd in "/etc/kubernetes/manifests"
        [control-plane] Using manifest folder "/etc/kubernetes/manifests"
        [control-plane] Creating static Pod manifest for "kube-apiserver"
        [control-plane] Creating … "kube-controller-manager"
        [control-plane] Creating … "kube-scheduler"
        [kubelet-start] Writing … "/var/lib/kubelet/kubeadm-flags.env"
        [kubelet-start] Writing … "/var/lib/kubelet/instance-config.yaml"
        [patches] Applied patch of type … to target "kubeletconfiguration"
        [kubelet-start] Writing … "/var/lib/kubelet/config.yaml"
        [kubelet-start] Starting the kubelet
        [wait-control-plane] Waiting for the kubelet to boot up …
        [kubelet-check] Waiting for a healthy kubelet at http://127.0.0.1:10248/healthz. This can take up to 4m0s
        [kubelet-check] The kubelet is healthy after 0s
        [control-plane-check] Waiting for healthy control plane components. This can take up to 4m0s
        [control-plane-check] Checking kube-apiserver at https://192.0.2.10:6443/livez
        [control-plane-check] Checking kube-controller-manager at https://127.0.0.1:10257/healthz
        [control-plane-check] Checking kube-scheduler at https://127.0.0.1:10259/livez
        [control-plane-check] kube-apiserver is healthy …
        [control-plane-check] kube-controller-manager is healthy …
        [control-plane-check] kube-scheduler is healthy …
        [upload-config] Storing the configuration used in ConfigMap "kubeadm-config" …
        [kubelet] Creating a ConfigMap "kubelet-config" …
        [upload-certs] Storing the certificates in Secret "kubeadm-certs" …
        [upload-certs] Using certificate key:
        {KEY}
        [mark-control-plane] Marking the node cp as control-plane by adding the labels: …
        [mark-control-plane] Marking … the taints [node-role.kubernetes.io/control-plane:NoSchedule]
        [bootstrap-token] Using token: {TOKEN}
        [bootstrap-token] Configuring bootstrap tokens, cluster-info ConfigMap, RBAC Roles
        [bootstrap-token] Configured RBAC rules … get nodes
        [bootstrap-token] Configured RBAC rules … post CSRs …
        [bootstrap-token] Configured RBAC rules … approve CSRs …
        [bootstrap-token] Configured RBAC rules … rotation …
        [bootstrap-token] Creating the "cluster-info" ConfigMap in the "kube-public" namespace
        [kubelet-finalize] Updating "/etc/kubernetes/kubelet.conf" …
        [addons] Applied essential addon: CoreDNS
        [addons] Applied essential addon: kube-proxy
        """,
    )
    pin = pki.public_key_hash(first_init.machine.certificate("pki/ca.crt"))
    assert lines(advice)[-2:] == [
        f"kubeadm join lb.test:6443 --token {TOKEN} \\",
        f"--discovery-token-ca-cert-hash {pin}",
    ]
    assert f"--control-plane --certificate-key {KEY}" in lines(advice)


def test_only_root_can_read_keys_kubeconfigs_and_manifests(first_init):
    machine = first_init.machine
    private = [name.replace(".crt", ".key") for name in AUTHORITIES | LEAVES]
    private += ["pki/sa.key", "pki/sa.pub", "kubelet.conf", *(f"manifests/{name}.yaml" for name in COMPONENTS)]
    public = [name for name in AUTHORITIES | LEAVES if name.endswith(".crt")]
    public += [f"/var/lib/kubelet/{name}" for name in ("config.yaml", "instance-config.yaml", "kubeadm-flags.env")]
    modes = {name: mode for name, (mode, _) in machine.files().items() if name != KUBELET_CERTIFICATE}
    assert modes == dict.fromkeys(private, 0o600) | dict.fromkeys(public, 0o644)
    assert machine.path("/var/lib/etcd").stat().st_mode & 0o777 == 0o700


def test_each_certificate_has_its_subject_uses_and_lifetime(first_init):
    for name in AUTHORITIES | LEAVES:
        certificate = first_init.machine.certificate(name)
        is_ca = name in AUTHORITIES
        critical = [each.value for each in certificate.extensions if each.critical]
        usage = x509.KeyUsage(True, False, True, False, False, is_ca, False, False, False)
        assert critical == [usage, x509.BasicConstraints(is_ca, None)], name
        assert f"{certificate.not_valid_before_utc:%F %R}" == "2029-12-31 23:55"
        assert f"{certificate.not_valid_after_utc:%F}" == ("2039-12-30" if is_ca else "2031-01-01")
        assert certificate.subject.rfc4514_string() == (AUTHORITIES[name] if is_ca else LEAVES[name][1])
        if not is_ca:
            certificate.verify_directly_issued_by(first_init.machine.certificate(f"pki/{LEAVES[name][0]}.crt"))
            assert list(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value) == LEAVES[name][2]


def test_only_administrators_go_through_the_load_balancer(first_init):
    machine = first_init.machine
    assert {machine.server(f"{name}.conf") for name in ("admin", "super-admin")} == {"https://lb.test:6443"}
    others = {machine.server(f"{name}.conf") for name in ("kubelet", "scheduler", "controller-manager")}
    assert others == {"https://192.0.2.10:6443"}
    assert {settings.server for settings, method, _ in machine.api.requests if method != "GET"} == others


def test_the_kubelet_refuses_strangers_and_rotates_its_certificate(first_init):
    machine = first_init.machine
    settings = machine.yaml("/var/lib/kubelet/config.yaml")
    assert settings["authentication"] == {
        "anonymous": {"enabled": False},
        "webhook": {"cacheTTL": "0s", "enabled": True},
        "x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"},
    }
    assert (settings["rotateCertificates"], settings["clusterDNS"]) == (True, ["10.96.0.10"])
    assert settings["containerRuntimeEndpoint"] == f"unix://{CRI}"
    assert set(machine.yaml("kubelet.conf")["users"][0]["user"].values()) == {KUBELET_CERTIFICATE}
    assert machine.systemctl == ["restart kubelet"]


def test_static_pods_have_probes_and_only_etcd_may_write_to_the_host(first_init):
    probes = {
        "etcd": ["/livez", "/readyz", "/readyz"],
        "kube-apiserver": ["/livez", "/readyz", "/livez"],
        "kube-controller-manager": ["/healthz", "/healthz"],
        "kube-scheduler": ["/livez", "/readyz", "/livez"],
    }
    for name, paths in probes.items():
        spec = first_init.machine.yaml(f"manifests/{name}.yaml")["spec"]
        (container,) = spec["containers"]
        assert spec["hostNetwork"] is True
        assert [value["httpGet"]["path"] for key, value in container.items() if key.endswith("Probe")] == paths
        assert {mount.get("readOnly", False) for mount in container["volumeMounts"]} == {name != "etcd"}
        assert {each["hostPath"]["path"] for each in spec["volumes"]} == {
            each["mountPath"] for each in container["volumeMounts"]
        }
        assert {each["hostPath"]["type"] for each in spec["volumes"]} <= {"DirectoryOrCreate", "FileOrCreate"}
        assert "--initial-cluster-state=existing" not in container["command"]


def test_init_stores_what_joining_nodes_need(first_init):
    api = first_init.machine.api
    assert api.names("configmaps") == {"kubeadm-config", "kubelet-config", "cluster-info", "coredns", "kube-proxy"}
    assert api.names("clusterrolebindings") > {"kubeadm:cluster-admins", "kubeadm:kubelet-bootstrap"}
    assert api.names("rolebindings") > {"kubeadm:kubeadm-certs", "kubeadm:kubelet-config"}
    assert parsed(api.objects[CLUSTER_INFO]["data"]["kubeconfig"])["users"] is None
    assert first_init.machine.secret("bootstrap-token-abcdef")["expiration"] == "2030-01-02T00:00:00Z"
    (owner,) = api.objects[f"{SECRETS}/kubeadm-certs"]["metadata"]["ownerReferences"]
    assert (owner["controller"], owner["blockOwnerDeletion"]) == (True, True)
    token = first_init.machine.secret(owner["name"])
    assert token.keys() == {"token-id", "token-secret", "description", "expiration"}
    assert token["expiration"] == "2030-01-01T02:00:00Z"


def test_a_second_init_is_refused_and_without_checks_changes_no_file(cp):
    before = cp.files()
    cp.configure(Cluster=QUICK)
    with cp.inside(socket.create_server, ("", 2380)):
        found = re.findall(r"\[ERROR (.*?)\]", cp.fails("init --config /config.yaml"))
    manifests = {f"FileAvailable--etc-kubernetes-manifests-{name}.yaml" for name in COMPONENTS}
    assert set(found) == manifests | {"Port-2380", "DirAvailable--var-lib-etcd"}
    cp.configure(Cluster=QUICK | {"controlPlaneEndpoint": "lb.test"}, Init={"skipPhases": ["preflight", "addon"]})
    taints = cp.api.objects["/api/v1/nodes/cp"]["spec"]["taints"]
    taints.append({"key": "own", "effect": "NoExecute"})
    out = cp.ok("init --config /config.yaml --skip-token-print")
    assert len(re.findall("Using (the )?existing", out)) == 16
    assert not re.search(r"keyless|Generating|\w{6}\.\w{16}", out)
    assert "[upload-certs] Skipping phase" in out
    assert cp.changed_since(before) == set()
    assert cp.api.objects["/api/v1/nodes/cp"]["spec"]["taints"] == taints


def test_a_dry_run_keeps_to_its_directory_and_shows_no_secret(blank):
    blank.configure(Cluster=QUICK | {"featureGates": {"RootlessControlPlane": True}}, Init={"dryRun": True})
    done = blank.run("init --config /config.yaml --upload-certs --skip-certificate-key-print")
    assert done.code == 0
    assert_printed(done.err, "Using dry-run directory /etc/kubernetes/tmp/kubeadm-init-dryrun… KUBEADM_INIT_DRYRUN_DIR")
    assert all(name.startswith("tmp/kubeadm-init-dryrun") for name in blank.files())
    assert (blank.api.requests, blank.systemctl, blank.runtime.images) == ([], [], [])
    assert not blank.path("/var/lib").exists()
    assert "kubeadm" not in blank.text("/etc/passwd")
    counts = {
        "Would pull the required images": 1,
        'Would ensure that "/var/lib/etcd"': 1,
        "as non-root": 4,
        "[dryrun] Wrote certificates": 1,
        "their sensitive nature": 1,
        "[dryrun] Please examine": 1,
        "[dryrun] Would write file": 7,
        'CREATE on resource "secrets" in API group "core/v1"\n[dryrun] Attached object:': 3,
        'CREATE on resource "deployments" in API group "apps/v1"': 1,
        'Resource name "cp"\n[dryrun] Attached patch:': 1,
        "token-secret: (not shown)": 2,
        "Corefile: (not shown)": 0,
        "<value withheld>": 1,
    }
    assert {text: done.out.count(text) for text in counts} == counts


def test_preflight_refuses_a_small_machine_and_warns_of_an_old_kubeadm(blank):
    blank.write("/var/lib/kubette/size.json", {"cpus": 2, "memoryBytes": 1700 << 20})
    blank.configure(Cluster=QUICK)
    blank.ok("init phase preflight --config /config.yaml")
    assert len(blank.runtime.images) == 7
    blank.write("/var/lib/kubette/size.json", {"cpus": 1, "memoryBytes": 1699 << 20})
    blank.configure(Cluster={"kubernetesVersion": "v1.35.0"})
    shutil.rmtree(blank.path("/etc/systemd"))
    blank.runtime.failures = dict.fromkeys(("ImageStatus", "PullImage"), ("NOT_FOUND", "gone"))
    preflight = "init phase preflight --config /config.yaml"
    assert re.findall(r"\[ERROR (.*?)\]", blank.fails(preflight)) == ["NumCPU", "Mem"]
    err = blank.fails(f"{preflight} --ignore-preflight-errors NumCPU,Mem")
    assert re.findall(r"\[WARNING (.*?)\]", err) == ["KubernetesVersion", "Service-Kubelet", "NumCPU", "Mem"]
    assert err.count("[ERROR ImagePull]") == 7
    assert blank.run(f"{preflight} --ignore-preflight-errors NumCPU,Mem,ImagePull").code == 0


def test_only_root_may_change_the_machine(cp, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    for command in ("init", "reset -f", "upgrade plan", "upgrade apply v1.34.0", "upgrade node phase post-upgrade"):
        assert "[ERROR IsPrivilegedUser]" in cp.fails(command)


def test_bad_flags_are_refused_before_anything_is_written(blank):
    for flags, reason in {
        "--token abc": "was not of the form",
        "--certificate-key abc": "odd length hex string",
        "--certificate-key ab": "invalid certificate key size 1,",
        "--apiserver-bind-port 65536": "port number is not valid",
        "--apiserver-bind-port=-1": "port number is not valid",
        "--apiserver-advertise-address 224.0.0.1": "as the bind address",
        "--cri-socket tcp://a": 'only URL scheme "unix"',
        "--node-name A_": "nodeRegistration.name",
        "--kubernetes-version v1.32.0": "version >= 1.33.0",
        "--kubernetes-version stable-1.2": "no release for label",
        "--service-cidr 10.0.0.0": "couldn't parse subnet",
        "--pod-network-cidr 10.0.0.0/7": "difference is greater than 16",
        "--config /none": 'unable to read config from "/none"',
        "--patches /none": "could not read patches",
        "--ignore-preflight-errors all,Mem": "don't specify individual checks",
        "more": 'unknown command "more"',
    }.items():
        assert reason in blank.fails(f"init {flags}")
    assert blank.files() == {}


def test_a_failed_step_ends_init(cp):
    cp.configure(
        Cluster=QUICK,
        Init={
            "skipPhases": ["preflight", "certs", "kubeconfig", "etcd", "control-plane"],
            "timeouts": {"kubernetesAPICall": "1s"},
        },
    )
    cp.api.refusals = {f"POST https://192.0.2.10:6443{SECRETS}": 403}
    assert cp.fails("init --config /config.yaml") == "error: error execution phase bootstrap-token: refused"
    cp.systemctl_result = (1, "masked\n")
    assert cp.fails("init --config /config.yaml").endswith("couldn't restart the kubelet service: masked")


def test_phases_store_only_what_is_asked_through_the_given_kubeconfig(cp):
    cp.api.objects.clear()
    cp.configure(Cluster=QUICK | {"dns": {"disabled": True}, "proxy": {"disabled": True}})
    assert cp.ok("init phase addon all --config /config.yaml") == ""
    cp.path("admin.conf").rename(cp.path("/mine"))
    cp.ok("init phase upload-config kubelet --config /config.yaml --kubeconfig /mine")
    assert cp.api.names("configmaps") == {"kubelet-config"}
    assert {settings.server for settings, _, _ in cp.api.requests} == {"https://lb.test:6443"}


def test_the_empty_fields_of_a_template_get_kubeadms_defaults(cp):
    proxy = {"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "clientConnection": {"kubeconfig": None, "qps": 9}}
    kubelet = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "staticPodPath": "", "clusterDNS": None, "healthzPort": 0}
    cp.configure(Cluster=QUICK, KubeProxy=proxy, Kubelet=kubelet)
    cp.warns("init phase addon kube-proxy --config /config.yaml", "healthzPort")
    stored = cp.api.objects["/api/v1/namespaces/kube-system/configmaps/kube-proxy"]["data"]["config.conf"]
    assert "  kubeconfig: /var/lib/kube-proxy/kubeconfig.conf\n  qps: 9\n" in stored
    cp.warns("init phase kubelet-start --config /config.yaml", "healthzPort")
    written = cp.yaml("/var/lib/kubelet/config.yaml")
    assert (written["staticPodPath"], written["clusterDNS"]) == ("/etc/kubernetes/manifests", ["10.96.0.10"])
    assert written["healthzPort"] == 0


def test_a_rootless_control_plane_has_its_own_users_until_a_reset(cp):
    cp.configure(Cluster=QUICK | {"featureGates": {"RootlessControlPlane": True}})
    cp.write("/etc/login.defs", "SYS_UID_MIN 200\nSYS_UID_MAX 203\nSYS_GID_MIN 300\n")
    for phase in ("etcd local", "control-plane all", "upload-config kubeadm"):
        cp.ok(f"init phase {phase} --config /config.yaml")
    private = ("/var/lib/etcd/member/db", "pki/apiserver.key", "pki/ca.key", "scheduler.conf")
    for number, name in enumerate(COMPONENTS):
        wanted = {"runAsUser": 200 + number, "runAsGroup": 300 + number, "seccompProfile": {"type": "RuntimeDefault"}}
        if name in ("kube-apiserver", "kube-controller-manager"):
            wanted["supplementalGroups"] = [304]
        assert cp.yaml(f"manifests/{name}.yaml")["spec"]["securityContext"] == wanted
        assert cp.path(private[number]).stat().st_uid == 200 + number
    assert cp.container("etcd")["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
    }
    assert cp.container("kube-apiserver")["securityContext"] == {
        "capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]}
    }
    shared = cp.path("pki/sa.key").stat()
    assert (shared.st_uid, shared.st_gid, shared.st_mode & 0o777) == (0, 304, 0o640)
    cp.ok("certs renew apiserver")
    assert cp.path("pki/apiserver.key").stat().st_uid == 201
    assert "Would remove users and groups" in cp.ok("reset --dry-run")
    cp.ok("reset -f")
    assert cp.text("/etc/passwd") + cp.text("/etc/group") == "root:x:0:0::/root:/bin/sh\nroot:x:0:\n"
