"""An older machine keeps accepting the refused settings that it had at its migration, and a new machine none."""

import io

import pytest

from kubette.cluster import removed_settings
from kubette.cluster.progress import Progress
from kubette.component_base import version
from kubette.component_base.installation import accepted_settings
from kubette.machines import layout, spec
from kubette.machines.formats import machine_disks

MANIFEST = "etc/kubernetes/manifests/etcd.yaml"
PROXY_CONFIG = "var/lib/kubelet/pods/1/volumes/kubernetes.io~configmap/kube-proxy/config.conf"
UNIT = "etc/systemd/system/etcd.service"


class Machine:
    """The disk of a cluster's only machine, and what its components would refuse."""

    def __init__(self, tmp_path, monkeypatch):
        self._monkeypatch = monkeypatch
        self._cluster_dir = layout.Layout(tmp_path)
        self._cluster_dir.save(spec.plan("own", 1, 0, "v1.37.0"))
        self._root = self._cluster_dir.machine_root("controlplane")
        self._record = self._root / accepted_settings.RECORD.relative_to("/")
        self._record.parent.mkdir(parents=True)
        self.write("var/lib/kubette/releases/default", "v1.37.0\n")

    def write(self, path, text):
        (self._root / path).parent.mkdir(parents=True, exist_ok=True)
        (self._root / path).write_text(text)

    def migrate(self):
        machine_disks.update(self._cluster_dir, self._cluster_dir.load(), stored=5)

    def stopping(self, program, release, problems):
        with self._monkeypatch.context() as patched:
            patched.setattr(accepted_settings, "RECORD", self._record)
            patched.setenv(version.VARIABLE, release)
            return accepted_settings.unless_accepted(program, problems)

    def boot(self):
        """Return the warnings at the end of a boot."""
        out = io.StringIO()
        removed_settings.review(self._cluster_dir, Progress(out), has_api=False)
        return out.getvalue()

    def refused(self, program, release):
        with self._monkeypatch.context() as patched:
            patched.setattr(accepted_settings, "RECORD", self._record)
            return accepted_settings.refused(program, release)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    return Machine(tmp_path, monkeypatch)


def manifest(*flags, tag="3.6.5-0"):
    return "".join(f"    - {word}\n" for word in flags) + f"    image: registry.k8s.io/etcd:{tag}\n"


def test_a_flag_is_accepted_until_the_upgrade_and_a_later_one_is_refused(machine):
    machine.write(MANIFEST, manifest("--enable-v2=true", "--log-level=debug"))
    assert machine.boot() == ""
    assert "enable-v2" in machine.refused("etcd", "3.6.5")
    machine.migrate()
    assert "the real etcd 3.6.5 stops with: unknown flag: --enable-v2. " in machine.boot()

    machine.write(MANIFEST, manifest("--enable-v2=true", "--proxy=off"))
    machine.migrate()
    assert "--proxy" not in machine.boot()
    assert machine.refused("etcd", "3.6.5") & {"enable-v2", "proxy"} == {"proxy"}
    assert "enable-v2" in machine.refused("etcd", "3.6.6")


def test_the_warning_ends_with_the_flag_but_the_manifest_may_come_back(machine):
    machine.write(MANIFEST, manifest("--enable-v2"))
    machine.migrate()
    machine.write(MANIFEST, "")
    assert machine.boot() == ""
    assert "enable-v2" not in machine.refused("etcd", "3.6.5")


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({UNIT: "ExecStart=etcd \\\n  -enable-v2"}, "etcd 3.6.5 stops with: unknown flag: --enable-v2."),
        ({UNIT: "ExecStart=etcd --v2-deprecation not-yet"}, "stops with: unknown flag: --v2-deprecation=not-yet."),
        ({UNIT: "EnvironmentFile=-/etc/e", "etc/e": "ETCD_ENABLE_V2=true"}, "stops with: unknown flag: --enable-v2."),
        (
            {UNIT: "ExecStart=etcd --config-file /etc/e", "etc/e": "enable-v2: true"},
            "stops with: unknown flag: --enable-v2.",
        ),
        (
            {UNIT: "ExecStart=etcd --max-learners=2", "var/lib/kubette/releases/etcd": "3.5.21-0\n"},
            "etcd 3.5.21 stops with: unknown flag: --max-learners.",
        ),
        (
            {PROXY_CONFIG: "showHiddenMetricsForVersion: a"},
            "kube-proxy v1.37.0 stops with: failed validate",
        ),
        (
            {"etc/default/kubelet": 'KUBELET_EXTRA_ARGS="--containerd=/run/c"'},
            "kubelet v1.37.0 stops with: unknown flag: --containerd.",
        ),
        (
            {"var/lib/kubelet/config.yaml": "featureGates:\n  SidecarContainers: true\n  NodeSwap: true"},
            "kubelet v1.37.0 stops with: unrecognized feature gate: SidecarContainers.",
        ),
    ],
)
def test_a_setting_is_found_wherever_its_program_reads_it(machine, files, words):
    for path, text in files.items():
        machine.write(path, text)
    machine.migrate()
    assert words in machine.boot()


def test_comments_and_the_old_flags_of_a_courses_unit_give_no_warning(machine):
    machine.write(UNIT, "# --enable-v2\nExecStart=etcd --v2-deprecation=gone --data-dir=/var/no-proxy")
    machine.write("etc/systemd/system/kube-controller-manager.service", "--pod-eviction-timeout=5m0s")
    machine.migrate()
    assert machine.boot() == ""


def test_only_the_program_that_had_a_tolerable_problem_runs_with_one_and_only_until_its_upgrade(machine):
    machine.write("var/lib/kubelet/config.yaml", "enableSystemLogQuery: true")
    machine.write(accepted_settings.RECORD.relative_to("/"), "[]")
    machine.migrate()
    assert machine.stopping("kubelet", "v1.37.0", ["wrong"]) == []
    assert machine.stopping("kubelet", "v1.37.1", ["wrong"]) == ["wrong"]
    assert machine.stopping("kube-proxy", "v1.37.0", ["wrong"]) == ["wrong"]
