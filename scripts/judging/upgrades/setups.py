"""Generates how a cluster is set up, with up to three traps. Whether a trap bites is for upstream's programs to say.

The gates and admission plugins are drawn from those that upstream's API server lists. No table of kubette is used.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import yaml

NODE = "server1"
ADDRESS = "198.51.100.11"
SECTIONS = {
    "kube-apiserver": "apiServer",
    "kube-controller-manager": "controllerManager",
    "kube-scheduler": "scheduler",
}
FILES = "/etc/kubernetes/extra"
_TRAPS_MAX = 3


class Gate(NamedTuple):
    name: str
    stage: str  # It is empty for a stable feature.
    is_on: bool


class Offer(NamedTuple):
    """What the API server of a release says that it has."""

    gates: Sequence[Gate] = ()
    plugins: Sequence[str] = ()


@dataclass
class Setup:
    """What kubeadm is given, and what somebody does to the cluster afterwards."""

    start: int
    target: int
    traps: list[str] = field(default_factory=list)
    flags: dict[str, dict[str, str]] = field(default_factory=dict)  # by program, including the kubelet
    documents: dict[str, dict[str, Any]] = field(default_factory=lambda: {"kubelet": {}, "kube-proxy": {}})
    kubeadm_gates: dict[str, bool] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    mounting: set[str] = field(default_factory=set)  # These programs get a volume with FILES from kubeadm.
    edited_flags: dict[str, dict[str, str]] = field(default_factory=dict)  # These are added to the manifests by hand.
    edited_fields: dict[str, Any] = field(default_factory=dict)  # These are added to the kubelet's file by hand.
    moves_etcd: bool = False
    commands: list[str] = field(default_factory=list)
    habits: list[str] = field(default_factory=list)  # These commands must work before and after each upgrade.

    def add_flag(self, program: str, name: str, value: str) -> str:
        flags = self.flags.setdefault(program, {})
        is_list = name in ("feature-gates", "runtime-config") or name.endswith("-admission-plugins")
        flags[name] = f"{flags[name]},{value}" if is_list and name in flags else value
        return f"{program} --{name}={value}"

    def configuration(self, release: str) -> str:
        """Return the file for `kubeadm init --config`."""
        is_old = self.start <= 30
        header = {"apiVersion": f"kubeadm.k8s.io/{'v1beta3' if is_old else 'v1beta4'}"}

        def arguments(program: str) -> object:
            flags = self.flags.get(program, {})
            return flags if is_old else [{"name": name, "value": value} for name, value in flags.items()]

        init = header | {
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": ADDRESS},
            "nodeRegistration": {"name": NODE, "kubeletExtraArgs": arguments("kubelet")},
        }
        cluster: dict[str, Any] = header | {"kind": "ClusterConfiguration", "kubernetesVersion": release}
        cluster |= {"networking": {"podSubnet": "10.244.0.0/16"}, "featureGates": self.kubeadm_gates}
        for program, section in SECTIONS.items():
            volumes = [{"name": "extra", "hostPath": FILES, "mountPath": FILES}] if program in self.mounting else []
            cluster[section] = {"extraArgs": arguments(program), "extraVolumes": volumes}
        kubelet = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"}
        proxy = {"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration"}
        documents = [init, cluster, kubelet | self.documents["kubelet"], proxy | self.documents["kube-proxy"]]
        return yaml.safe_dump_all(documents)


def generate(rng: random.Random, minors: Sequence[int], offer_of: Callable[[int], Offer]) -> Setup:
    start = rng.choice(minors[:-1])
    setup = Setup(start, min(start + rng.choice((1, 1, 2, 2, 3)), minors[-1]))
    count = rng.choice((0, *range(1, _TRAPS_MAX + 1), 2, _TRAPS_MAX))
    for trap in rng.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=count):
        setup.traps.append(trap(setup, rng, offer_of(start)))
    return setup


def _gate(setup: Setup, rng: random.Random, offer: Offer) -> str:
    """Set a gate. One that is stable or deprecated is the likeliest to go, and one that is off to be locked."""
    stages = rng.choice((("", "DEPRECATED"), ("", "DEPRECATED"), ("BETA",), ("ALPHA",)))
    gate = rng.choice([one for one in offer.gates if one.stage in stages and not one.name.startswith("All")])
    value = not gate.is_on if gate.stage in ("ALPHA", "BETA") else gate.is_on
    program = rng.choice((*SECTIONS, "kubelet", "kubelet", "kube-proxy"))
    if program in SECTIONS or (program == "kubelet" and rng.random() < 0.4):
        return setup.add_flag(program, "feature-gates", f"{gate.name}={str(value).lower()}")
    setup.documents[program].setdefault("featureGates", {})[gate.name] = value
    return f"{program} featureGates {gate.name}={value}"


_FLAGS = {
    "kube-apiserver": (
        "cloud-provider=external cloud-config= enable-logs-handler=true profiling=false event-ttl=2h "
        "cloud-provider-gce-l7lb-src-cidrs=130.211.0.0/22 tls-min-version=VersionTLS12 watch-cache=false "
        "contention-profiling=true service-node-port-range=20000-32767 etcd-compaction-interval=10m "
        "permit-port-sharing=true enable-aggregator-routing=true goaway-chance=0.001 apiserver-count=3"
    ),
    "kube-controller-manager": (
        "horizontal-pod-autoscaler-upscale-delay=3m volume-host-allow-local-loopback=false cloud-provider=external "
        "volume-host-cidr-denylist=10.0.0.0/8 terminated-pod-gc-threshold=100 concurrent-service-syncs=2 "
        "node-monitor-grace-period=30s bind-address=0.0.0.0 controllers=*,-ttl,bootstrapsigner,tokencleaner "
        "controllers=*,-cloud-node-lifecycle,bootstrapsigner,tokencleaner enable-leader-migration=false"
    ),
    "kube-scheduler": "profiling=false bind-address=0.0.0.0 pod-max-in-unschedulable-pods-duration=2m kube-api-qps=80",
    "kubelet": (
        "keep-terminated-pod-volumes=false iptables-drop-bit=15 iptables-masquerade-bit=14 register-schedulable=true "
        "cloud-config= max-pods=60 experimental-mounter-path= minimum-container-ttl-duration=0s runonce=false "
        "housekeeping-interval=20s node-labels=disk=ssd lock-file=/run/kubelet.lock"
    ),
}


def _flag(setup: Setup, rng: random.Random, offer: Offer) -> str:
    program = rng.choice(list(_FLAGS))
    name, _, value = rng.choice(_FLAGS[program].split()).partition("=")
    return setup.add_flag(program, name, value)


def _hidden_metrics(setup: Setup, rng: random.Random, offer: Offer) -> str:
    return setup.add_flag(rng.choice(list(SECTIONS)), "show-hidden-metrics-for-version", f"1.{setup.start - 1}")


def _plugin(setup: Setup, rng: random.Random, offer: Offer) -> str:
    unusable = ("AlwaysDeny", "EventRateLimit", "ImagePolicyWebhook", "NodeRestriction")
    name = rng.choice([one for one in offer.plugins if one not in unusable])
    if "PersistentVolumeLabel" in offer.plugins and rng.random() < 0.5:
        name = "PersistentVolumeLabel"
    return setup.add_flag("kube-apiserver", f"{rng.choice(('enable', 'disable'))}-admission-plugins", name)


def _api(setup: Setup, rng: random.Random, offer: Offer) -> str:
    versions = (
        "flowcontrol.apiserver.k8s.io/v1beta3 networking.k8s.io/v1alpha1 admissionregistration.k8s.io/v1beta1 "
        "batch/v1beta1 storage.k8s.io/v1alpha1 authentication.k8s.io/v1beta1 autoscaling/v2beta2 "
        f"resource.k8s.io/{'v1alpha2' if setup.start == 30 else 'v1alpha3'}"
    )
    return setup.add_flag("kube-apiserver", "runtime-config", f"{rng.choice(versions.split())}={rng.choice(_BOOLEANS)}")


def _alpha_feature(setup: Setup, rng: random.Random, offer: Offer) -> str:
    """Switch a feature on together with its API."""
    groups = {
        "ClusterTrustBundle": "certificates",
        "MultiCIDRServiceAllocator": "networking",
        "MutatingAdmissionPolicy": "admissionregistration",
        "StorageVersionAPI": "internal.apiserver",
        "VolumeAttributesClass": "storage",
    }
    gate = rng.choice([one.name for one in offer.gates if one.name in groups and one.stage == "ALPHA"])
    setup.add_flag("kube-apiserver", "runtime-config", f"{groups[gate]}.k8s.io/v1alpha1=true")
    return f"{setup.add_flag('kube-apiserver', 'feature-gates', f'{gate}=true')} with its alpha API"


_BOOLEANS = ("true", "false")
_FIELDS: dict[str, list[dict[str, Any]]] = {
    "kubelet": [
        {"maxPods": 80},
        {"serializeImagePulls": False, "maxParallelImagePulls": 3},
        {"memorySwap": {"swapBehavior": "NoSwap"}},
        {"tracing": {"samplingRatePerMillion": 100}},
        {"shutdownGracePeriod": "30s", "shutdownGracePeriodCriticalPods": "10s"},
        {"evictionHard": {"memory.available": "200Mi"}},
        {"cpuCFSQuotaPeriod": "50ms", "featureGates": {"CustomCPUCFSQuotaPeriod": True}},
    ],
    "kube-proxy": [{"mode": "iptables"}, {"metricsBindAddress": "0.0.0.0:10249"}, {"portRange": "100-200"}],
}


def _field(setup: Setup, rng: random.Random, offer: Offer) -> str:
    program = rng.choice(("kubelet", "kubelet", "kube-proxy"))
    fields = rng.choice(_FIELDS[program])
    setup.documents[program] = fields | setup.documents[program]
    return f"{program} {fields}"


def _file(setup: Setup, rng: random.Random, offer: Offer) -> str:
    server = "apiserver.config.k8s.io"
    version = f"{server}/{rng.choice(('v1alpha1', 'v1beta1'))}"
    typo = rng.choice(({}, {"comment": "an unknown field"}))
    quota = {"apiVersion": f"{server}/v1", "kind": "ResourceQuotaConfiguration", **typo}
    plugins = rng.choice(([], [{"name": "ResourceQuota", "configuration": quota}]))
    admission = {"apiVersion": f"{server}/v1", "kind": "AdmissionConfiguration", "plugins": plugins}
    authorizers = [{"type": "Node", "name": "node"}, {"type": "RBAC", "name": "rbac"}]
    filters = {"filter": {"enabled": [{"name": rng.choice(("EBSLimits", "GCEPDLimits", "NodePorts", "VolumeZone"))}]}}
    scheduler = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": "/etc/kubernetes/scheduler.conf"},
        "profiles": [{"plugins": filters}],
    }
    documents = {
        "admission-control-config-file": admission | ({} if plugins else typo),
        "audit-policy-file": {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "None"}], **typo},
        "authentication-config": {"apiVersion": version, "kind": "AuthenticationConfiguration", "jwt": []},
        "authorization-config": {
            "apiVersion": version,
            "kind": "AuthorizationConfiguration",
            "authorizers": authorizers,
        },
        "config": scheduler,
    }
    flag = rng.choice([*documents, "config", "admission-control-config-file"])
    program = "kube-scheduler" if flag == "config" else "kube-apiserver"
    setup.files[f"{FILES}/{flag}.yaml"] = yaml.safe_dump(documents[flag])
    setup.mounting.add(program)
    return f"{setup.add_flag(program, flag, f'{FILES}/{flag}.yaml')} {documents[flag]}"


def _edit(setup: Setup, rng: random.Random, offer: Offer) -> str:
    """Edit a manifest by hand. A careful user makes the same change in kubeadm's configuration."""
    key = {"name": "one", "secret": "bWFkZS11cC1rZXktb2YtMzItYnl0ZXMtbGVuZ3RoISE="}
    rule = {"resources": ["secrets"], "providers": [{"aescbc": {"keys": [key]}}, {"identity": {}}]}
    encryption = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": [rule]}
    path = "/etc/kubernetes/pki/encryption.yaml"
    program, name, value = rng.choice(
        (
            ("kube-apiserver", "encryption-provider-config", path),
            ("kube-apiserver", "max-requests-inflight", "800"),
            ("kube-controller-manager", "cluster-signing-duration", "720h"),
            ("kube-scheduler", "leader-elect-lease-duration", "20s"),
        )
    )
    if value == path:
        setup.files[path] = yaml.safe_dump(encryption)
    setup.edited_flags.setdefault(program, {})[name] = value
    is_careful = rng.random() < 0.4
    if is_careful:
        setup.add_flag(program, name, value)
    return f"{'configured and edited' if is_careful else 'edited'} {program} --{name}"


def _kubelet_edit(setup: Setup, rng: random.Random, offer: Offer) -> str:
    setup.edited_fields["podPidsLimit"] = 4096
    if rng.random() < 0.4:
        setup.documents["kubelet"]["podPidsLimit"] = 4096
        return "configured and edited the kubelet's podPidsLimit"
    return "edited the kubelet's podPidsLimit"


def _restored_etcd(setup: Setup, rng: random.Random, offer: Offer) -> str:
    setup.moves_etcd = True
    return "moved etcd's data"


def _node(name: str, minor: int, labels: dict[str, str], ready: str) -> str:
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": labels,
            "annotations": {_SOCKET: "unix:///run/containerd/containerd.sock"},
        },
        "spec": {"unschedulable": True},
        "status": {"nodeInfo": {"kubeletVersion": f"v1.{minor}.1"}, "conditions": [{"type": "Ready", "status": ready}]},
    }
    return f"kubectl apply -f - <<'END'\n{yaml.safe_dump(node)}END"


_SOCKET = "kubeadm.alpha.kubernetes.io/cri-socket"


def _old_worker(setup: Setup, rng: random.Random, offer: Offer) -> str:
    behind = rng.choice((1, 2, 3))
    setup.commands.append(_node(f"worker{behind}", setup.start - behind, {}, "True"))
    return f"a worker is {behind} behind"


def _broken_node(setup: Setup, rng: random.Random, offer: Offer) -> str:
    role = rng.choice(("control-plane", "worker"))
    setup.commands.append(_node(f"lost-{role}", setup.start, {f"node-role.kubernetes.io/{role}": ""}, "False"))
    return f"a {role} is not ready"


def _lost_annotation(setup: Setup, rng: random.Random, offer: Offer) -> str:
    setup.commands.append(f"kubectl annotate node {NODE} {_SOCKET}-")
    return "the Node has lost its annotation"


def _edited(config_map: str, script: str) -> str:
    return f"kubectl -n kube-system get configmap {config_map} -o yaml | sed -E '{script}' | kubectl replace -f -"


def _coredns(setup: Setup, rng: random.Random, offer: Offer) -> str:
    if rng.random() < 0.4:
        tag = rng.choice(("v1.10.1", "v1.11.1", "v1.11.4", "v1.12.1", "v1.13.1"))
        setup.commands.append(f"kubectl -n kube-system set image deployment/coredns coredns=example.test/coredns:{tag}")
        return f"CoreDNS is {tag}"
    plugin = rng.choice(("log", "whoami", "minimal", "autopath @kubernetes", "nsid here"))
    setup.commands.append(_edited("coredns", rf"s/^( +)loop$/&\n\1{plugin}/"))
    return f"the Corefile has {plugin}"


def _stored_release(setup: Setup, rng: random.Random, offer: Offer) -> str:
    release = f"v1.{setup.start - rng.choice((0, 1))}.0"
    setup.commands.append(_edited("kubeadm-config", f"s/(kubernetesVersion:) v.*/\\1 {release}/"))
    return f"kubeadm-config names {release}"


def _kubeadm_gate(setup: Setup, rng: random.Random, offer: Offer) -> str:
    name = "EtcdLearnerMode" if setup.start <= 32 else "WaitForAllControlPlaneComponents"
    setup.kubeadm_gates[name] = True
    return f"kubeadm has the gate {name}"


def _helm(setup: Setup, rng: random.Random, offer: Offer) -> str:
    """Install a release. The chart that upgrades it has the current API version."""
    version = rng.choice(("v1beta3", "v1beta3", "v1")) if setup.start < 32 else "v1"
    setup.files["/root/chart/Chart.yaml"] = "{apiVersion: v2, name: limits, version: 1.0.0}"
    setup.files["/root/chart/templates/level.yaml"] = (
        "apiVersion: flowcontrol.apiserver.k8s.io/{{ .Values.version }}\nkind: PriorityLevelConfiguration\n"
        "metadata: {name: limits}\nspec: {type: Limited, limited: {limitResponse: {type: Reject}}}\n"
    )
    setup.commands.append(f"helm upgrade --install limits /root/chart --set version={version}")
    setup.habits.append("helm upgrade limits /root/chart --set version=v1 --dry-run=server")
    return f"a Helm release has flowcontrol's {version}"


_WEIGHTS: dict[Callable[[Setup, random.Random, Offer], str], int] = {
    _gate: 14,
    _flag: 10,
    _file: 7,
    _edit: 3,
    _field: 3,
    _plugin: 3,
    _api: 3,
    _coredns: 3,
    _helm: 3,
    _old_worker: 2,
    _alpha_feature: 1,
    _hidden_metrics: 1,
    _kubelet_edit: 1,
    _restored_etcd: 1,
    _broken_node: 1,
    _lost_annotation: 1,
    _stored_release: 1,
    _kubeadm_gate: 1,
}
