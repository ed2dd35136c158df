"""The tables of upstream's flags and feature gates agree with the real programs, with ours, and with the manual."""

import re
import subprocess
from pathlib import Path

import pytest

from harness.documents import flags_page
from harness.session import judges
from kubette.api.releases import NEWEST_MINOR, OLDEST_MINOR
from kubette.component_base import feature_gates, run, version
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.upstream import known_flags
from kubette.component_base.upstream.support import Support
from kubette.kubeadm.configuration import feature_gates as kubeadm_gates
from kubette.program_options.etcd import flag_table as etcd
from kubette.program_options.kube_apiserver import options as apiserver_options
from kubette.program_options.kube_controller_manager import options as manager_options
from kubette.program_options.kube_proxy import config as proxy
from kubette.program_options.kube_scheduler import options as scheduler_options
from kubette.program_options.kubelet import options as kubelet_options

FLAG_SETS = {
    "kube-apiserver": apiserver_options.flag_set,
    "kube-controller-manager": manager_options.flag_set,
    "kube-scheduler": scheduler_options.flag_set,
    "kubelet": lambda: kubelet_options.flag_set(version.major_minor()),
    "kube-proxy": proxy.flag_set,
}
_HELP_LINE = re.compile(r"^ {2,6}(?:-(\w), )?--([\w-]+)(?: (\S+?))?(?:\[=true\])?(?:  |$)", re.MULTILINE)
_SHOWN_TYPES = {"": "bool", "RuntimeDefault": "bool", "pattern=N,...": "vmodule"}
_SECURITY = re.compile(
    r"auth|tls|cert(?!ain)|(^|[-.])ca-|key-?file|secur|token(?!-syncs)|oidc|audit|encrypt|kms|admission(?!-policy-status)"
    r"|cors|password|credential|secret(?!ChangeDetection)|privileg|seccomp|apparmor|selinux|user-?namespace|imperson"
    r"|anonym|signing|protect|sysctl|(?<!contention)(?<!contention-)profiling|procmount|egress|rbac",
    re.IGNORECASE,
)


def output_of(program: str, *arguments: str) -> str:
    done = subprocess.run([judges.find(program), *arguments], capture_output=True, text=True, check=True, timeout=120)
    return done.stdout + done.stderr


def release_of(program: str) -> str:
    return output_of(program, "--version").split()[-1]


@pytest.mark.needs(*FLAG_SETS)
@pytest.mark.parametrize("program", FLAG_SETS)
def test_the_tables_have_what_the_real_program_shows_in_its_help(program: str) -> None:
    release = release_of(program)
    shown = output_of(program, "--help")
    real = {(name, short, _SHOWN_TYPES.get(kind, kind)) for short, name, kind in _HELP_LINE.findall(shown)}
    rows = known_flags.of_release(program, int(release.split(".")[1]))
    assert {(row.name, row.shorthand, row.kind) for row in rows if not row.is_hidden} == real

    real_gates = set(re.findall(r"(?<!, or )\b(\w+)=true\|false \((\w+) - default=(\w+)\)", shown))
    stages = feature_gates.of_program(program, release).items()
    ours = {(name, stage.maturity, str(stage.is_on).lower()) for name, stage in stages}
    differing = {gate for gate in ours if gate[1] in ("ALPHA", "BETA")} ^ real_gates
    assert {gate[0] for gate in differing} <= {"WatchListClient"}  # The controller manager overrides this default.


@pytest.mark.needs("etcd")
def test_the_flags_of_the_real_etcd_are_known() -> None:
    real = set(re.findall(r"^  --([\w-]+)", output_of("etcd", "--help"), re.MULTILINE))
    assert len(real) > 50
    assert real <= {row.name for row in known_flags.of_release("etcd")} == set(etcd.flag_set().flags)


@pytest.mark.needs("kubeadm")
def test_the_gates_of_the_real_kubeadm_are_known() -> None:
    minor = int(output_of("kubeadm", "version", "-o", "short").split(".")[1])
    gate = r"\w+=true\|false \(.*\)"
    assert re.findall(gate, kubeadm_gates.explained(minor)) == re.findall(gate, output_of("kubeadm", "init", "--help"))


@pytest.mark.parametrize("minor", range(OLDEST_MINOR, NEWEST_MINOR + 1))
def test_each_flag_is_in_one_class_and_its_program_agrees(minor: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(version.VARIABLE, f"v1.{minor}.0")
    for program, make in FLAG_SETS.items():
        rows = known_flags.of_release(program, minor)
        assert len({row.name for row in rows}) == len(rows)
        declared = {row.name for row in rows if row.section in ("works", "field")} - {"help", "version"}
        flags = make().flags
        # --profiling is declared, so that it can be false.
        assert {row.name for row in rows if row.name in flags} - {"profiling"} == declared, (
            "a flag that works is an attribute of its program's class of options, and stands under [works] in "
            "components/kubette/component_base/upstream/flags.txt. After moving it, run "
            "tests/harness/documents/flags_page.py"
        )


def test_no_setting_whose_name_suggests_security_is_accepted_without_effect() -> None:
    idle = {entry.name for entry in flags_page.entries() if entry.support is Support.IDLE}
    # The scheduler's enableProfiling is true in the defaults that upstream writes out. Nothing is exposed by it here.
    assert {name for name in idle if _SECURITY.search(name)} == {"enableProfiling"}


def test_the_code_asks_for_every_gate_that_is_said_to_work() -> None:
    root = Path(feature_gates.__file__).parents[1]
    paths = list(root.rglob("*.py"))
    words = set(re.findall(r'"([A-Z]\w+)"', "".join(path.read_text() for path in paths)))
    working = {gate.name for gate in feature_gates.table().values() if gate.support is Support.WORKS}
    assert working - words == set()


def test_the_page_is_current() -> None:
    assert flags_page.PAGE.read_text() == flags_page.render(), "run tests/harness/documents/flags_page.py"


@pytest.mark.parametrize("minor", range(OLDEST_MINOR, NEWEST_MINOR + 1))
def test_every_gate_may_be_set_to_its_default(minor: int) -> None:
    release = f"v1.{minor}.0"
    FeatureGates(release, {name: stage.is_on for name, stage in feature_gates.reached(release).items()})


def test_a_gate_that_cannot_be_switched_is_refused_and_a_missing_feature_is_reported() -> None:
    with pytest.raises(ValueError, match="SidecarContainers=false is valid upstream, but not supported by kubette"):
        FeatureGates("v1.32.0", {"SidecarContainers": False})
    with pytest.raises(ValueError, match="SidecarContainers to false, feature is locked to true"):
        FeatureGates("v1.33.0", {"SidecarContainers": False})
    assert not FeatureGates("v1.34.0", {"SELinuxChangePolicy": False}).notices
    (notice,) = FeatureGates("v1.34.0", {"SELinuxChangePolicy": True}).notices
    assert notice.reason == "containers have no SELinux labels"
    assert FeatureGates("v1.37.0")["AuthorizeNodeWithSelectors"]  # The gate is gone, and the feature has stayed.


def started(flag_set: FlagSet, *arguments: str, monkeypatch: pytest.MonkeyPatch) -> int:
    async def serve(options: object) -> None:
        pass

    monkeypatch.setattr(run, "set_title", lambda *_: None)
    return run.run(flag_set, arguments, serve)


def test_a_flag_without_effect_is_checked_and_gets_one_log_line(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert (
        started(
            apiserver_options.flag_set(),
            "--livez-grace-period=1s",
            "--livez_grace_period",
            "0",
            monkeypatch=monkeypatch,
        )
        == 0
    )
    (line,) = capsys.readouterr().err.splitlines()
    assert '"This setting has no effect in kubette" setting="--livez-grace-period"' in line
    with pytest.raises(FlagError, match='invalid argument "x" for "--livez-grace-period" flag: time: invalid duration'):
        apiserver_options.flag_set().parse(["--livez-grace-period=x"])


def test_a_refused_flag_may_ask_for_what_is_done_anyway() -> None:
    apiserver_options.flag_set().parse(["--enable-garbage-collector", "--egress-selector-config-file="])
    with pytest.raises(FlagError, match="not supported by kubette: .*accepts only true"):
        apiserver_options.flag_set().parse(["--enable-garbage-collector=false"])


def test_a_flag_of_another_release_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(version.VARIABLE, "v1.30.0")
    with pytest.raises(FlagError, match="unknown flag: --disable-http2-serving"):
        scheduler_options.flag_set().parse(["--disable-http2-serving"])


@pytest.mark.parametrize(
    ("program", "word", "last", "lacking"),
    [
        ("kube-apiserver", "--cloud-provider=external", 32, 33),
        ("kube-controller-manager", "--volume-host-cidr-denylist=", 30, 31),
        ("kube-controller-manager", "--concurrent-service-syncs=2", 36, 37),
        ("kube-controller-manager", "--concurrent-daemonset-syncs=2", 32, 31),
        ("kubelet", "--global-housekeeping-interval=1m", 36, 37),
        ("kube-proxy", "--proxy-port-range=1-2", 30, 31),
        ("kube-proxy", "--boot-id-file=a", 36, 37),
    ],
)
def test_a_program_stops_at_a_flag_that_its_release_lacks(program, word, last, lacking, monkeypatch, capsys) -> None:
    for minor, code in ((last, 0), (lacking, 1)):
        monkeypatch.setenv(version.VARIABLE, f"v1.{minor}.0")
        assert started(FLAG_SETS[program](), word, monkeypatch=monkeypatch) == code
    assert f"unknown flag: {word.partition('=')[0]}" in capsys.readouterr().err


def test_only_the_controller_manager_knows_its_own_gates_from_1_38_on(monkeypatch) -> None:
    flag = ["--feature-gates=ControllerManagerReleaseLeaderElectionLockOnExit=true"]
    monkeypatch.setenv(version.VARIABLE, "v1.37.4")
    apiserver_options.flag_set().parse(flag)
    with pytest.raises(FlagError, match="unrecognized feature gate: ControllerManagerRelease"):
        scheduler_options.flag_set().parse(flag)
    monkeypatch.setenv(version.VARIABLE, "v1.38.0")
    manager_options.flag_set().parse(flag)
    with pytest.raises(FlagError, match="unrecognized feature gate: ControllerManagerRelease"):
        apiserver_options.flag_set().parse(flag)


def test_outside_of_an_image_a_program_takes_only_the_removed_flags_of_courses(monkeypatch, capsys) -> None:
    monkeypatch.delenv(version.VARIABLE, raising=False)
    assert started(manager_options.flag_set(), "--pod-eviction-timeout=1m", monkeypatch=monkeypatch) == 0
    assert "stops with: unknown flag: --pod-eviction-timeout" in capsys.readouterr().err
    assert started(manager_options.flag_set(), "--concurrent-service-syncs=2", monkeypatch=monkeypatch) == 1


def test_a_feature_that_is_on_without_one_that_it_needs_stops_a_program_from_1_35_on(monkeypatch, capsys) -> None:
    off = "--feature-gates=MatchLabelKeysInPodTopologySpread=false"
    both = [f"{off},MatchLabelKeysInPodTopologySpreadSelectorMerge=false"]
    for release, flags, code in (("v1.34.0", [off], 0), ("v1.35.0", both, 0), ("v1.35.0", [off], 1)):
        monkeypatch.setenv(version.VARIABLE, release)
        assert started(scheduler_options.flag_set(), *flags, monkeypatch=monkeypatch) == code
    assert "depends on features that are disabled: [MatchLabelKeysInPodTopologySpread]" in capsys.readouterr().err
