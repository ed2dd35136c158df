"""A machine keeps accepting the removed settings that it had at first, and no others."""

import io

import pytest

from kubette.cluster import removed_settings
from kubette.cluster.progress import Progress
from kubette.component_base.installation import accepted_settings, replacement
from kubette.machines import layout, spec

MANIFEST = "etc/kubernetes/manifests/etcd.yaml"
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

    def boot(self):
        """Return the warnings at the end of a boot."""
        out = io.StringIO()
        removed_settings.review(self._cluster_dir, Progress(out), has_api=False)
        return out.getvalue()

    def refused(self, program, release):
        with self._monkeypatch.context() as patched:
            patched.setattr(replacement, "DIRECTORY", self._root)
            patched.setattr(accepted_settings, "RECORD", self._record)
            return accepted_settings.refused(program, release)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    return Machine(tmp_path, monkeypatch)


def manifest(*flags, tag="3.6.5-0"):
    return "".join(f"    - {word}\n" for word in flags) + f"    image: registry.k8s.io/etcd:{tag}\n"


def test_a_flag_is_accepted_until_the_upgrade_and_a_later_one_is_refused(machine):
    machine.write(MANIFEST, manifest("--enable-v2=true", "--log-level=debug"))
    assert machine.refused("etcd", "3.6.5") == set()
    assert "the real etcd 3.6.5 has no --enable-v2. " in machine.boot()

    machine.write(MANIFEST, manifest("--enable-v2=true", "--proxy=off"))
    assert "has no --enable-v2. " in machine.boot()
    assert machine.refused("etcd", "3.6.5") & {"enable-v2", "proxy"} == {"proxy"}
    assert "enable-v2" in machine.refused("etcd", "3.6.6")


def test_the_warning_ends_with_the_flag_but_the_manifest_may_come_back(machine):
    machine.write(MANIFEST, manifest("--enable-v2"))
    machine.boot()
    machine.write(MANIFEST, "")
    assert machine.boot() == ""
    assert "enable-v2" not in machine.refused("etcd", "3.6.5")


def test_a_damaged_record_is_made_again(machine):
    machine.write(MANIFEST, manifest("--enable-v2"))
    machine.write(accepted_settings.RECORD.relative_to("/"), "[1")
    assert machine.refused("etcd", "3.6.5") == set()
    assert "--enable-v2" in machine.boot()
    assert "proxy" in machine.refused("etcd", "3.6.5")


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({UNIT: "ExecStart=etcd \\\n  -enable-v2"}, "etcd 3.6.5 has no --enable-v2."),
        ({UNIT: "ExecStart=etcd --v2-deprecation not-yet"}, "has no --v2-deprecation=not-yet."),
        ({UNIT: "EnvironmentFile=-/etc/e", "etc/e": "ETCD_ENABLE_V2=true"}, "has no --enable-v2."),
        ({UNIT: "ExecStart=etcd --config-file /etc/e", "etc/e": "enable-v2: true"}, "has no --enable-v2."),
        (
            {UNIT: "ExecStart=etcd --max-learners=2", "var/lib/kubette/releases/etcd": "3.5.21-0\n"},
            "etcd 3.5.21 has no --max-learners.",
        ),
        (
            {"etc/default/kubelet": 'KUBELET_EXTRA_ARGS="--containerd=/run/c"'},
            "kubelet v1.37.0 has no --containerd.",
        ),
        (
            {"var/lib/kubelet/config.yaml": "featureGates:\n  SidecarContainers: true\n  NodeSwap: true"},
            "kubelet v1.37.0 has no feature gate SidecarContainers.",
        ),
    ],
)
def test_a_setting_is_found_wherever_its_program_reads_it(machine, files, words):
    for path, text in files.items():
        machine.write(path, text)
    assert words in machine.boot()


def test_comments_and_the_old_flags_of_a_courses_unit_give_no_warning(machine):
    machine.write(UNIT, "# --enable-v2\nExecStart=etcd --v2-deprecation=gone --data-dir=/var/no-proxy")
    machine.write("etc/systemd/system/kube-controller-manager.service", "--pod-eviction-timeout=5m0s")
    assert machine.boot() == ""
