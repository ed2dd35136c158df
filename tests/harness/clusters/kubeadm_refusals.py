"""What `kubeadm upgrade` and `kubeadm join` refuse or skip, and the machine and the cluster on which they do.

The cases hold for each release since 1.34.
"""

import base64
import copy
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from harness.clusters import real_server
from harness.kube_api import apiserver, guarded
from harness.kube_api.guarded import Guarded
from harness.tls import pki
from kubette.api import releases
from kubette.apimachinery.objects import Object
from kubette.kubeadm.bootstrap.discovery import jws_signature
from kubette.kubeadm.certificates.pki import load_certificate, public_key_hash

RELEASE = apiserver.REAL_RELEASE
MINOR = releases.parse(RELEASE).minor
COMPANIONS = releases.companions(MINOR, releases.parse(RELEASE).patch)
TOKEN = "abcdef.0123456789abcdef"
SYSTEM = "/api/v1/namespaces/kube-system"
DEPLOYMENTS = "/apis/apps/v1/namespaces/kube-system/deployments"
CONFIG = f"{SYSTEM}/configmaps/kubeadm-config"
KUBELET = f"{SYSTEM}/configmaps/kubelet-config"
PROXY = f"{SYSTEM}/configmaps/kube-proxy"
COREFILE = f"{SYSTEM}/configmaps/coredns"
COREDNS = f"{DEPLOYMENTS}/coredns"
NODE = "/api/v1/nodes/cp"
CLUSTER_INFO = "/api/v1/namespaces/kube-public/configmaps/cluster-info"
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
HEAD = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
BRIEF = {"kubernetesAPICall": "1s", "etcdAPICall": "1s", "upgradeManifests": "1s", "discovery": "1s"}
IGNORED = "--ignore-preflight-errors=SystemVerification,ContainerRuntimeVersion"
PLAN = f"upgrade plan {RELEASE} {IGNORED}"
APPLY = f"upgrade apply {RELEASE} {IGNORED}"
CONTROL_PLANE = "upgrade node phase control-plane --config=/upgrade.yaml"
ADDON = "upgrade node phase addon coredns --config=/upgrade.yaml"
JOIN = "join phase preflight --config=/join.yaml --ignore-preflight-errors=all"
WITH_PROC = 'mkdir -p "$0/proc" && mount --rbind /proc "$0/proc" && exec "$@"'  # The mount ends with the process.
ASKED = "won't proceed; the user didn't answer"


def cluster_configuration(**more: Any) -> Object:
    document = {**HEAD, "kind": "ClusterConfiguration", "kubernetesVersion": RELEASE, **more}
    return {"data": {"ClusterConfiguration": yaml.safe_dump(document)}}


def component(key: str, api_version: str, kind: str) -> Object:
    return {"data": {key: yaml.safe_dump({"apiVersion": api_version, "kind": kind})}}


def dns(tag: str) -> Object:
    labels = {"k8s-app": "kube-dns"}
    pod = {"containers": [{"name": "coredns", "image": f"registry.k8s.io/coredns/coredns:{tag}"}]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    return {"metadata": {"labels": labels}, "spec": {"selector": {"matchLabels": labels}, "template": template}}


def corefile(*lines: str) -> Object:
    return {"data": {"Corefile": "\n".join([".:53 {", "errors", *lines, "}", ""])}}


def node(ready: str = "True", kubelet: str = RELEASE) -> Object:
    """It is cordoned, because no Job could run on it."""
    return {
        "metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}},
        "spec": {"unschedulable": True},
        "status": {"conditions": [{"type": "Ready", "status": ready}], "nodeInfo": {"kubeletVersion": kubelet}},
    }


def published(text: str) -> Object:
    return {"data": {"kubeconfig": text, "jws-kubeconfig-abcdef": jws_signature(text, TOKEN)}}


class Stage:
    """`root` is the machine's `/`."""

    def __init__(self, api: Guarded, authority: pki.Authority, root: Path, whose: str) -> None:
        self.api = api
        self.authority = authority
        self.root = root
        self.whose = whose
        self.cluster = {"server": api.server.url, "certificate-authority-data": self.encoded(authority.cert)}
        self._stored: dict[str, Object] = {}

    @staticmethod
    def encoded(path: str) -> str:
        return base64.b64encode(Path(path).read_bytes()).decode()

    def write(self, path: str, content: str | Object) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(content if isinstance(content, str) else yaml.safe_dump(content))

    def kubeconfig(self, user: Object) -> Object:
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "here", "cluster": self.cluster}],
            "users": [{"name": "me", "user": user}],
            "contexts": [{"name": "here", "context": {"cluster": "here", "user": "me"}}],
            "current-context": "here",
        }

    def kubeadm(self, words: str) -> subprocess.CompletedProcess[str]:
        if self.whose == "real":
            command = [*real_server.in_root(self.root, "kubeadm"), *words.split()]
        else:
            ours = [sys.executable, "-m", "kubette.kubeadm", *words.split(), f"--rootfs={self.root}"]
            command = ["unshare", "--mount", "sh", "-ec", WITH_PROC, str(self.root), *ours]
        variables = {**os.environ, "KUBETTE_KUBERNETES_VERSION": RELEASE}
        return subprocess.run(
            command,
            input="n\n",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=variables,
            timeout=200,
        )

    def install(self) -> None:
        """Give the machine the files of a control plane, and keep a copy of them."""
        (self.root / "bin").mkdir(parents=True, exist_ok=True)
        shutil.copy("/bin/cp", self.root / "bin")  # Upstream's kubeadm copies etcd's data with it.
        self.write("dev/null", "")
        (self.root / "var/lib/etcd").mkdir(parents=True)
        own = {
            **HEAD,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": real_server.ADDRESS},
            "nodeRegistration": {"name": "cp", "criSocket": "unix:///none"},
        }
        shared = cluster_configuration(encryptionAlgorithm="ECDSA-P256")["data"]["ClusterConfiguration"]
        self.write("init.yaml", f"{shared}---\n{yaml.safe_dump(own)}")
        for phase in ("certs all", "etcd local", "control-plane all"):
            done = self.kubeadm(f"init phase {phase} --config=/init.yaml")
            assert done.returncode == 0, done.stdout
        kubelet = self.authority.issue("system:node:cp", organization="system:nodes")
        identity = {"client-certificate-data": self.encoded(kubelet.cert), "client-key-data": self.encoded(kubelet.key)}
        self.write("etc/kubernetes/kubelet.conf", self.kubeconfig(identity))
        self.write("etc/kubernetes/admin.conf", self.kubeconfig({"token": apiserver.TOKEN}))
        self.write("var/lib/kubelet/pki/kubelet-client-current.pem", Path(kubelet.cert).read_text())
        self.write("var/lib/kubelet/instance-config.yaml", {"containerRuntimeEndpoint": "unix:///none"})
        upgrade = {"kind": "UpgradeConfiguration", "timeouts": BRIEF, "node": {"certificateRenewal": False}}
        self.write("upgrade.yaml", HEAD | upgrade)
        shutil.copytree(self.root / "etc", self.root / "etc.kept")

    def mirror_pod(self, name: str) -> Object:
        annotations = {
            "kubernetes.io/config.mirror": "1",
            "kubernetes.io/config.hash": "1",
            "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": f"{real_server.ADDRESS}:6443",
            "kubeadm.kubernetes.io/etcd.advertise-client-urls": self.api.server.etcd,
        }
        image = f"registry.k8s.io/{name}:{COMPANIONS.etcd if name == 'etcd' else RELEASE}"
        return {
            "metadata": {"labels": {"component": name, "tier": "control-plane"}, "annotations": annotations},
            "spec": {"nodeName": "cp", "containers": [{"name": name, "image": image}]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }

    def reset(self, changes: dict[str, Object | None]) -> None:
        """Restore the files, and store a healthy cluster's objects with these changes. None leaves an object out."""
        shutil.rmtree(self.root / "etc")
        shutil.copytree(self.root / "etc.kept", self.root / "etc")
        self.join_by({})
        info = {"apiVersion": "v1", "kind": "Config", "clusters": [{"name": "", "cluster": self.cluster}]}
        objects: dict[str, Object | None] = {
            CONFIG: cluster_configuration(),
            KUBELET: component("kubelet", "kubelet.config.k8s.io/v1beta1", "KubeletConfiguration"),
            PROXY: component("config.conf", "kubeproxy.config.k8s.io/v1alpha1", "KubeProxyConfiguration"),
            COREFILE: corefile(),
            COREDNS: dns(COMPANIONS.coredns),
            NODE: node(),
            CLUSTER_INFO: published(yaml.safe_dump(info)),
            **{f"{SYSTEM}/pods/{name}-cp": self.mirror_pod(name) for name in COMPONENTS},
            **changes,
        }
        for path in list(self._stored):
            if objects.get(path) != self._stored[path]:
                self.api("DELETE", f"{path}?gracePeriodSeconds=0")
                del self._stored[path]
        for path, wanted in objects.items():
            if wanted is not None and path not in self._stored:
                self._store(path, wanted)

    def clear(self) -> None:
        for path in self._stored:
            self.api("DELETE", f"{path}?gracePeriodSeconds=0")

    def _store(self, path: str, wanted: Object) -> None:
        collection, _, name = path.rpartition("/")
        body = copy.deepcopy(wanted)
        body.setdefault("metadata", {})["name"] = name
        self.api.create(collection, body)
        if "status" in body:
            self.api("PATCH", f"{path}/status", {"status": body["status"]}, content_type=guarded.MERGE)
        self._stored[path] = wanted

    def join_by(self, discovery: Object, **more: Any) -> None:
        by_token = {
            "token": TOKEN,
            "apiServerEndpoint": f"127.0.0.1:{self.api.port}",
            "caCertHashes": [public_key_hash(load_certificate(Path(self.authority.cert)))],
        }
        if "file" not in discovery:
            discovery = {"bootstrapToken": by_token | discovery}
        registration = {"name": "new", "criSocket": "unix:///none"}
        document = {"kind": "JoinConfiguration", "discovery": discovery, "nodeRegistration": registration}
        self.write("join.yaml", HEAD | document | {"timeouts": BRIEF} | more)


Edit = Callable[[Stage], object]


@dataclass(frozen=True)
class Case:
    """The command prints `said`, after `objects` and `edit` have changed a healthy cluster."""

    command: str
    said: str
    objects: dict[str, Object | None] = field(default_factory=dict)
    edit: Edit = lambda _: None
    passes: bool = False


def removing(path: str) -> Edit:
    return lambda stage: (stage.root / "etc/kubernetes" / path).unlink()


def running_etcd(tag: str) -> Edit:
    def edit(stage: Stage) -> None:
        path = "etc/kubernetes/manifests/etcd.yaml"
        pod = yaml.safe_load((stage.root / path).read_text())
        pod["spec"]["containers"][0]["image"] = f"registry.k8s.io/etcd:{tag}"
        stage.write(path, pod)

    return edit


def wanting_etcd(tag: str) -> dict[str, Object | None]:
    return {CONFIG: cluster_configuration(etcd={"local": {"imageTag": tag}})}


def by_file(change: Callable[[Object], object], token: str = TOKEN) -> Edit:
    def edit(stage: Stage) -> None:
        document = copy.deepcopy(stage.kubeconfig({}))
        change(document)
        stage.write("discovery.conf", document)
        stage.join_by({"file": {"kubeConfigPath": "/discovery.conf"}, "tlsBootstrapToken": token})

    return edit


def as_control_plane(edit: Edit = lambda _: None) -> Edit:
    def both(stage: Stage) -> None:
        stage.join_by({}, controlPlane={"localAPIEndpoint": {"advertiseAddress": real_server.ADDRESS}})
        edit(stage)

    return both


def with_leaf_as_ca(stage: Stage) -> None:
    shutil.copy(stage.root / "etc/kubernetes/pki/apiserver.crt", stage.root / "etc/kubernetes/pki/ca.crt")


def configuring(*documents: Object) -> Edit:
    return lambda stage: stage.write("own.yaml", yaml.safe_dump_all(documents))


def with_endpoint_away(stage: Stage) -> None:
    admin = copy.deepcopy(stage.kubeconfig({"token": TOKEN}))
    admin["clusters"][0]["cluster"] |= NOWHERE["cluster"]
    stage.write("etc/kubernetes/admin.conf", admin)
    configuring(OWN_CLUSTER, HEAD | {"kind": "InitConfiguration", "timeouts": BRIEF})(stage)


def with_foreign_kubelet_conf(stage: Stage) -> None:
    pair = stage.root / "etc/kubernetes/pki/front-proxy-client"
    user = {"client-certificate-data": stage.encoded(f"{pair}.crt"), "client-key-data": stage.encoded(f"{pair}.key")}
    stage.write("etc/kubernetes/kubelet.conf", stage.kubeconfig(user))


IMAGES = "config images list --config=/own.yaml"
OWN_CLUSTER = {**HEAD, "kind": "ClusterConfiguration", "kubernetesVersion": RELEASE}
OWN_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "clusterDNS": ["10.0.0.3"],
}
OWN_DNS: dict[str, Object | None] = {KUBELET: {"data": {"kubelet": yaml.safe_dump(OWN_KUBELET)}}}
RECOMMENDED = 'value for "clusterDNS" in "KubeletConfiguration" is: [10.96.0.10]; the provided value is: [10.0.0.3]'
NO_COREFILE = "installed version and ConfigMap.: unable to find the CoreDNS Corefile data"
OLDER_DNS: dict[str, Object | None] = {COREDNS: dns("v1.12.0")}
SHARED: dict[str, Object | None] = {CONFIG: cluster_configuration(controlPlaneEndpoint="127.0.0.1:1")}
NOWHERE = {"name": "other", "cluster": {"server": "https://127.0.0.1:1"}}
TOO_OLD = f"control plane version >= 1.{MINOR - 1}.0. Current version: v1.{MINOR - 2}.0"
CASES = {
    "no schedulable node": Case(PLAN, 'The preflight check "CreateJob" was skipped', passes=True),
    "a healthy cluster": Case(APPLY, ASKED),
    "another DNS server in the cluster": Case(PLAN, RECOMMENDED, OWN_DNS, passes=True),
    "another DNS server in a file": Case(IMAGES, RECOMMENDED, edit=configuring(OWN_CLUSTER, OWN_KUBELET), passes=True),
    "a name that does not resolve": Case(
        f"{JOIN} --node-name=unknown", 'hostname "unknown" could not be reached', passes=True
    ),
    "an unknown field": Case(IMAGES, 'unknown field "a"', edit=configuring(OWN_CLUSTER | {"a": 1}), passes=True),
    "an unknown field of the kubelet": Case(
        IMAGES, 'unknown field "a"', edit=configuring(OWN_CLUSTER, OWN_KUBELET | {"a": 1}), passes=True
    ),
    "validating an unknown field": Case(
        "config validate --config=/own.yaml", 'unknown field "a"', edit=configuring(OWN_CLUSTER, OWN_KUBELET | {"a": 1})
    ),
    "a wrong type for the kubelet": Case(
        IMAGES, "clusterDNS of type []string", edit=configuring(OWN_CLUSTER, OWN_KUBELET | {"clusterDNS": "a"})
    ),
    "a file only for the kubelet": Case(
        "init phase etcd local --config=/own.yaml", "no InitConfiguration or Cluster", edit=configuring(OWN_KUBELET)
    ),
    "a stored unknown field": Case(PLAN, 'unknown field "a"', {CONFIG: cluster_configuration(a=1)}, passes=True),
    "a stored wrong type": Case(
        APPLY,
        "[upgrade] FATAL: failed to decode cluster configuration data: json: cannot unmarshal array",
        {CONFIG: cluster_configuration(clusterName=["a"])},
    ),
    "no admin.conf": Case(PLAN, "couldn't create a Kubernetes client from file", edit=removing("admin.conf")),
    "a plan for an unhealthy cluster": Case(PLAN, "error: [upgrade/health] FATAL: preflight", {NODE: node("False")}),
    "a node without kubeadm-config": Case("upgrade node", "unable to fetch the kubeadm-config", {CONFIG: None}),
    "arguments as a map": Case(
        IMAGES,
        "Go struct field LocalEtcd.etcd.local.extraArgs of type []v1beta4.Arg",
        edit=configuring(OWN_CLUSTER | {"etcd": {"local": {"extraArgs": {"a": "b"}}}}),
    ),
    "certificates that were not uploaded": Case(
        "join phase control-plane-prepare all --config=/join.yaml",
        "phase control-plane-prepare/download-certs: error downloading certs: error downloading the secret: ",
        edit=lambda stage: stage.join_by({}, controlPlane={"certificateKey": "a" * 64}),
    ),
    "a kubeconfig of another CA": Case(
        "init phase kubeconfig all --config=/init.yaml",
        'phase kubeconfig/admin: a kubeconfig file "/etc/kubernetes/admin.conf" exists but does not contain a trusted',
    ),
    "an endpoint that leads nowhere": Case(
        "init phase upload-config all --config=/own.yaml",
        "upload-config/kubeadm: could not bootstrap the admin user in file admin.conf: unable to create ClusterRole",
        edit=with_endpoint_away,
    ),
    "another user in kubelet.conf": Case(PLAN, 'nodes "front-proxy-client" not found', edit=with_foreign_kubelet_conf),
    "no kubeadm-config": Case(PLAN, 'failed to get config map: configmaps "kubeadm-config" not found', {CONFIG: None}),
    "an empty kubeadm-config": Case(APPLY, "ClusterConfiguration key value pair missing", {CONFIG: {}}),
    "an old kubeadm-config": Case(
        APPLY,
        'failed to decode cluster configuration data: no kind "ClusterConfiguration" is registered for version',
        {CONFIG: cluster_configuration(apiVersion="kubeadm.k8s.io/v1beta2")},
    ),
    "a cluster that is too old": Case(
        PLAN,
        TOO_OLD,
        {CONFIG: cluster_configuration(kubernetesVersion=f"v1.{MINOR - 2}.0")},
    ),
    "no kubelet-config": Case(
        PLAN, 'could not download the kubelet configuration from ConfigMap "kubelet-config"', {KUBELET: None}
    ),
    "an empty kubelet-config": Case(APPLY, "kubelet-config ConfigMap: kubelet key value pair missing", {KUBELET: {}}),
    "a kubelet-config of another version": Case(
        f"upgrade node {IGNORED}",
        'unsupported apiVersion "kubelet.config.k8s.io/v1", you may have to do manual conversion',
        {KUBELET: component("kubelet", "kubelet.config.k8s.io/v1", "KubeletConfiguration")},
    ),
    "an empty ConfigMap of kube-proxy": Case(APPLY, "ConfigMap: config.conf key value pair missing", {PROXY: {}}),
    "no kube-proxy": Case(APPLY, ASKED, {PROXY: None}),
    "a deleted Node": Case(PLAN, 'failed to get corresponding node: nodes "cp" not found', {NODE: None}),
    "a NotReady control plane": Case(PLAN, "NotReady control-planes in the cluster: [cp]", {NODE: node("False")}),
    "no labelled control plane": Case(APPLY, ASKED, {NODE: node() | {"metadata": {}}}),
    "a missing manifest": Case(
        APPLY,
        "manifest files not found: [/etc/kubernetes/manifests/kube-scheduler.yaml]",
        edit=removing("manifests/kube-scheduler.yaml"),
    ),
    "an old kubelet": Case(APPLY, "too old that have these versions [v1.30.0]", {NODE: node(kubelet="v1.30.0")}),
    "a kubelet without a version": Case(APPLY, "couldn't parse kubelet version odd", {NODE: node(kubelet="odd")}),
    "two minors up": Case(
        f"upgrade apply v1.{MINOR + 2}.0 --force {IGNORED}", "kubeadm can upgrade only 1 minor version"
    ),
    "a minor above kubeadm": Case(
        f"upgrade apply v1.{MINOR + 1}.0 --force {IGNORED}", f"({MINOR + 1} > {MINOR}). Such an upgrade is not"
    ),
    "a patch above kubeadm": Case(f"upgrade apply v1.{MINOR}.99 {IGNORED}", "Upgrade kubeadm first"),
    "a minor below kubeadm": Case(
        f"upgrade apply v1.{MINOR - 1}.0 {IGNORED}", "can only be used to upgrade to Kubernetes"
    ),
    "two minors below kubeadm": Case(f"upgrade apply v1.{MINOR - 2}.0 --force {IGNORED}", TOO_OLD),
    "a prerelease": Case(f"upgrade apply v1.{MINOR}.0-rc.1 {IGNORED}", "is an unstable version"),
    "a plugin that cannot be migrated": Case(
        APPLY,
        '[Plugin "template" is unsupported by this migration tool in 1.12.1.',
        OLDER_DNS | {COREFILE: corefile("template IN A example.test {", "rcode NXDOMAIN", "}")},
    ),
    "an option that cannot be migrated": Case(
        PLAN,
        'Option "upstream" in plugin "kubernetes" is unsupported by this migration tool in 1.11.4. Option',
        {COREDNS: dns("v1.11.3"), COREFILE: corefile("kubernetes {", "upstream", "}")},
    ),
    "plugins that can be migrated": Case(
        APPLY, ASKED, OLDER_DNS | {COREFILE: corefile("hosts { # ours", "192.0.2.1 a.test", "fallthrough", "}")}
    ),
    "any plugin, if CoreDNS stays": Case(APPLY, ASKED, {COREFILE: corefile("whoami")}),
    "a newer CoreDNS": Case(APPLY, "not be upgraded: start version '1.19.0' not supported", {COREDNS: dns("v1.19.0")}),
    "no Deployment of CoreDNS": Case(APPLY, "start version '' not supported", {COREDNS: None}),
    "two Deployments of CoreDNS": Case(PLAN, "multiple DNS addon deployments", {f"{DEPLOYMENTS}/b": dns("v1.12.1")}),
    "no Corefile": Case(APPLY, "unable to find the CoreDNS Corefile data", {COREFILE: {}}),
    "two Deployments of CoreDNS after the preflight": Case(
        ADDON, "addon/coredns: multiple DNS addon deployments found", {f"{DEPLOYMENTS}/b": dns("v1.12.1")}
    ),
    "no Corefile after the preflight": Case(ADDON, NO_COREFILE, {COREFILE: {}}),
    "no Corefile in a phase of init": Case(
        "init phase addon coredns --config=/init.yaml --kubeconfig=/etc/kubernetes/admin.conf",
        NO_COREFILE,
        {COREFILE: {}},
    ),
    "no mirror Pod of the API server": Case(
        CONTROL_PLANE,
        'could not retrieve API endpoints for node "cp" using pod annotations: context deadline exceeded',
        {f"{SYSTEM}/pods/kube-apiserver-cp": None},
    ),
    "no CoreDNS": Case(APPLY, "start version '' not supported", {COREFILE: None, COREDNS: None}),
    "a newer etcd": Case(
        CONTROL_PLANE,
        'than the currently installed "3.8.0-0". Skipping etcd',
        edit=running_etcd("3.8.0-0"),
        passes=True,
    ),
    "a newer etcd with a digest": Case(
        CONTROL_PLANE, 'installed "3.10.0-0". Skipping', edit=running_etcd(f"3.10.0-0@sha256:{'0' * 64}"), passes=True
    ),
    "an older build of etcd": Case(
        CONTROL_PLANE,
        'the desired etcd version "3.6.4-2" is older than the currently installed "3.6.4-10"',
        wanting_etcd("3.6.4-2"),
        running_etcd("3.6.4-10"),
        passes=True,
    ),
    "an etcd of no version": Case(
        CONTROL_PLANE, 'failed comparing the current etcd version "latest"', edit=running_etcd("latest")
    ),
    "a wish for no version of etcd": Case(
        CONTROL_PLANE, 'failed to parse tag "latest" as a semantic version', wanting_etcd("latest")
    ),
    "no mirror Pod": Case(
        CONTROL_PLANE,
        "failed to obtain static Pod hash for component kube-scheduler on Node cp",
        {f"{SYSTEM}/pods/kube-scheduler-cp": None},
    ),
    "a good token": Case(JOIN, "Reading configuration", passes=True),
    "an unknown token": Case(
        JOIN, "could not find a JWS signature", edit=lambda stage: stage.join_by({"token": f"aaaaaa{TOKEN[6:]}"})
    ),
    "the reason for a wait": Case(
        f"{JOIN} --v=1", "[discovery] Retrying due to error: failed to request the cluster-info", {CLUSTER_INFO: None}
    ),
    "a cluster-info with an old address": Case(
        JOIN,
        "could not get CA certificate from discovery" if MINOR >= 36 else "ConfigMap: failed to get config map: ",
        {CLUSTER_INFO: published(yaml.safe_dump({"clusters": [NOWHERE | {"name": ""}]}))},
        lambda stage: stage.join_by({"caCertHashes": [], "unsafeSkipCAVerification": True}),
    ),
    "joining without kubelet-config": Case(JOIN, "could not download the kubelet configuration", {KUBELET: None}),
    "joining with another DNS server": Case(JOIN, RECOMMENDED, OWN_DNS, passes=True),
    "a wrong secret": Case(
        JOIN, "failed to verify JWS signature", edit=lambda stage: stage.join_by({"token": f"abcdef.{'a' * 16}"})
    ),
    "a wrong pin": Case(
        JOIN, "none of the public keys", edit=lambda stage: stage.join_by({"caCertHashes": [f"sha256:{'0' * 64}"]})
    ),
    "no pin": Case(JOIN, "without caCertHashes can be unsafe", edit=lambda stage: stage.join_by({"caCertHashes": []})),
    "no cluster-info": Case(JOIN, "failed to request the cluster-info ConfigMap", {CLUSTER_INFO: None}),
    "an empty cluster-info": Case(JOIN, "there is no kubeconfig key", {CLUSTER_INFO: published("")}),
    "an unreadable cluster-info": Case(
        JOIN, "couldn't parse the kubeconfig file", {CLUSTER_INFO: published("a: b: c")}
    ),
    "a cluster-info without a CA": Case(
        JOIN,
        "failed to parse cluster CA from the cluster-info ConfigMap",
        {CLUSTER_INFO: published(yaml.safe_dump({"clusters": [NOWHERE | {"name": ""}]}))},
    ),
    "a good file": Case(JOIN, "Reading configuration", edit=by_file(lambda _: None), passes=True),
    "a file with another cluster first": Case(
        JOIN, "Reading configuration", edit=by_file(lambda file: file["clusters"].insert(0, NOWHERE)), passes=True
    ),
    "a file without clusters": Case(
        JOIN, "must have at least one Cluster defined", edit=by_file(lambda file: file.pop("clusters"))
    ),
    "a file without contexts": Case(
        JOIN, "malformed: the current context is invalid", edit=by_file(lambda file: file.pop("contexts"))
    ),
    "a file without credentials": Case(JOIN, "authentication credentials", edit=by_file(lambda _: None, token="")),
    "a file of a server that is away": Case(
        JOIN,
        "Abort reading the cluster-info ConfigMap after timeout of 1s",
        edit=by_file(lambda file: file["clusters"][0]["cluster"].update(NOWHERE["cluster"])),
    ),
    "joining with an empty kubeadm-config": Case(JOIN, "ClusterConfiguration key value pair missing", {CONFIG: {}}),
    "joining with an empty kubelet-config": Case(JOIN, "kubelet key value pair missing", {KUBELET: {}}),
    "no controlPlaneEndpoint": Case(JOIN, "doesn't have a stable controlPlaneEndpoint", edit=as_control_plane()),
    "no etcd CA": Case(
        JOIN, "failure loading certificate for etcd CA", SHARED, as_control_plane(removing("pki/etcd/ca.crt"))
    ),
    "no sa.pub": Case(JOIN, "couldn't load the public key file", SHARED, as_control_plane(removing("pki/sa.pub"))),
    "a CA that is none": Case(JOIN, "certificate CA is not a CA", SHARED, as_control_plane(with_leaf_as_ca)),
}


def check(stage: Stage, case: Case) -> None:
    stage.reset(case.objects)
    case.edit(stage)
    etcd = stage.root / "etc/kubernetes/manifests/etcd.yaml"
    before = etcd.read_text()
    done = stage.kubeadm(case.command)
    assert case.said in done.stdout, done.stdout
    assert done.returncode == (0 if case.passes else 1), done.stdout
    assert etcd.read_text() == before
