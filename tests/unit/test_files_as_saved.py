"""Each file that a person gives to a program means the same however it was saved."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.samples import spellings
from kubette.client import kubeconfig
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.etcd import __main__ as etcd
from kubette.init.unit_files.loader import Loader
from kubette.init.units import service_environment
from kubette.kube_apiserver.audit import auditor
from kubette.kube_apiserver.auth.authenticators import TokenFile
from kubette.kube_apiserver.encryption import at_rest
from kubette.kube_apiserver.encryption.metrics import Metrics
from kubette.kube_scheduler import config as scheduler_config
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.configuration import documents, patches
from kubette.kubelet.configuration import config as kubelet_config
from kubette.kubelet.sources.pod_sources import FileSource
from kubette.machines.packages.database import Database
from kubette.program_options.kube_proxy import config as proxy_config
from kubette.program_options.kube_scheduler import options as scheduler_options
from kubette.program_options.kubelet import options as kubelet_options
from kubette.stdx.clock import SYSTEM_CLOCK


def _static_pods(path: Path) -> Any:
    found: list[Any] = []
    FileSource(str(path.parent), "n", SYSTEM_CLOCK, 20, found.append, found.remove).scan()
    return [(pod["metadata"]["name"], [each["image"] for each in pod["spec"]["containers"]]) for pod in found]


def _scheduler(path: Path) -> Any:
    options = scheduler_options.flag_set().parse([f"--config={path}"])
    return list(scheduler_config.load(options).policies), options.leader_elect


def _proxy(path: Path) -> Any:
    found = proxy_config.load(proxy_config.flag_set().parse([f"--config={path}", "--hostname-override=n"]))
    return found.cluster_cidr, found.sync_s


def _etcd(path: Path) -> Any:
    options = etcd._completed(etcd.FLAGS.parse([f"--config-file={path}"]), logs.logger("test"))
    return options.name, options.snapshot_count


def _encryption(path: Path) -> Any:
    return sorted(
        str(each) for each in at_rest.read(str(path), False, Metrics(Registry(), SYSTEM_CLOCK, "n")).transformers
    )


def _kubeadm(path: Path) -> Any:
    return documents.load(command_line.read_text(str(path))).by_kind


def _patches(path: Path) -> Any:
    return [each.content for each in patches.load(str(path.parent), lambda _: None).found]


# What the file is called, its text, who reads it, and what it says.
YAML: dict[str, tuple[str, str, Callable[[Path], Any], Any]] = {
    "static pod": (
        "web.yaml",
        (
            "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\nspec:\n  containers:\n  - name: web\n"
            "    image: nginx:1.25\n"
        ),
        _static_pods,
        [("web-n", ["nginx:1.25"])],
    ),
    "kubeconfig": (
        "config",
        (
            "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts:\n- name: a\n  context: {cluster: b}\n"
            "clusters:\n- name: b\n  cluster: {server: 'https://c'}\n"
        ),
        lambda path: kubeconfig.from_file(str(path)).server,
        "https://c",
    ),
    "audit policy": (
        "policy.yaml",
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: Metadata\n  users:\n  - alice\n",
        lambda path: [(each.outcome.level.text, set(each.users)) for each in auditor.read_policy(str(path)).rules],
        [("Metadata", {"alice"})],
    ),
    "encryption configuration": (
        "encryption.yaml",
        (
            "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources:\n"
            "  - secrets\n  providers:\n  - identity: {}\n"
        ),
        _encryption,
        ["secrets"],
    ),
    "scheduler's configuration": (
        "scheduler.yaml",
        (
            "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nleaderElection:\n"
            "  leaderElect: false\nprofiles:\n- schedulerName: mine\n"
        ),
        _scheduler,
        (["mine"], False),
    ),
    "proxy's configuration": (
        "proxy.yaml",
        (
            "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nclusterCIDR: 10.9.0.0/16\n"
            "iptables:\n  syncPeriod: 40s\n"
        ),
        _proxy,
        ("10.9.0.0/16", 40.0),
    ),
    "kubelet's configuration": (
        "kubelet.yaml",
        (
            "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 17\nclusterDNS:\n"
            "- 10.96.0.10\n"
        ),
        lambda path: _kubelet(path),
        (17, ("10.96.0.10",)),
    ),
    "etcd's configuration": ("etcd.yaml", "name: one\nsnapshot-count: 5000\n", _etcd, ("one", 5000)),
    "kubeadm's configuration": (
        "kubeadm.yaml",
        "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nclusterName: mine\n",
        _kubeadm,
        {
            "ClusterConfiguration": {
                "apiVersion": "kubeadm.k8s.io/v1beta4",
                "kind": "ClusterConfiguration",
                "clusterName": "mine",
            }
        },
    ),
    "kubeadm's patch": ("etcd+merge.yaml", "spec:\n  priority: 5\n", _patches, [{"spec": {"priority": 5}}]),
}


@pytest.mark.parametrize("how", spellings.of_yaml("a: 1\n"))
@pytest.mark.parametrize("what", YAML)
def test_a_yaml_file_means_the_same(tmp_path: Path, what: str, how: str) -> None:
    name, text, read, meaning = YAML[what]
    (tmp_path / name).write_bytes(spellings.of_yaml(text)[how])
    assert read(tmp_path / name) == meaning


def _unit(path: Path) -> Any:
    found = Loader([str(path.parent)]).load(path.name)
    return (
        found.load_state,
        found.unit.description,
        found.service and (found.service.commands["ExecStart"][0].argv, found.service.restart_s),
    )


def _sources(path: Path) -> Any:
    folder = path.parent / "etc/apt" if path.suffix == ".list" else path.parent / "etc/apt/sources.list.d"
    folder.mkdir(parents=True)
    path.rename(folder / path.name)
    return [(each.uri, each.suite, each.components, each.signed_by) for each in Database(path.parent).sources()]


def _kubelet(path: Path) -> Any:
    found = kubelet_config.load(kubelet_options.flag_set((1, 37)).parse([f"--config={path}"]))
    return found.max_pods, found.cluster_dns


TEXT: dict[str, tuple[str, str, Callable[[Path], Any], Any]] = {
    "unit file": (
        "web.service",
        "[Unit]\nDescription=Grüße\n\n[Service]\nExecStart=/bin/web \\\n  --port 80\nRestartSec=5\n",
        _unit,
        ("loaded", "Grüße", (("/bin/web", "--port", "80"), 5)),
    ),
    "sources.list": (
        "sources.list",
        "deb [signed-by=/k.gpg arch=amd64,arm64] https://a/b x main\ndeb-src https://a/b x main\ndeb https://c /\n",
        _sources,
        [("https://a/b", "x", ("main",), "/k.gpg"), ("https://c", "/", (), "")],
    ),
    "deb822 sources": (
        "kubernetes.sources",
        (
            "Types: deb deb-src\nURIs: https://a/b\nSuites: x y\nComponents: main\nSigned-By: /k.gpg\n\nTypes: deb\n"
            "URIs: https://c\nSuites: /\n"
        ),
        _sources,
        [
            ("https://a/b", "x", ("main",), "/k.gpg"),
            ("https://a/b", "y", ("main",), "/k.gpg"),
            ("https://c", "/", (), ""),
        ],
    ),
    "environment file": (
        "web.env",
        'NAME=Grüße\nWORDS="a b"\n',
        lambda path: service_environment._read_environment_file(str(path), print),
        {"NAME": "Grüße", "WORDS": "a b"},
    ),
    "token file": (
        "tokens.csv",
        'secret,alice,1,"a,b"\nother,bob,2\n',
        lambda path: {token: (user.name, user.groups) for token, user in TokenFile(str(path))._users.items()},
        {"secret": ("alice", ("a", "b")), "other": ("bob", ())},
    ),
}


@pytest.mark.parametrize("how", spellings.of_text("a"))
@pytest.mark.parametrize("what", TEXT)
def test_a_text_file_means_the_same(tmp_path: Path, what: str, how: str) -> None:
    name, text, read, meaning = TEXT[what]
    (tmp_path / name).write_bytes(spellings.of_text(text)[how])
    if (what, how) == ("token file", "a comment above"):  # a line that begins with # may be a token
        with pytest.raises(StartupError, match=f"line 1: token file '{tmp_path / name}' must have at least 3 columns"):
            read(tmp_path / name)
    elif (what, how) == ("unit file", "spaces at line ends"):  # As in systemd, they keep a line from continuing.
        assert read(tmp_path / name) == ("loaded", "Grüße", (("/bin/web", "\\"), 5))
    else:
        assert read(tmp_path / name) == meaning
