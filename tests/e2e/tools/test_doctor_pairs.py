"""Breaks a cluster in two ways at once, and types all of the doctor's commands. Nothing that is sound may get worse.

The seed chooses the pairs from scripts/judging/breakages.yaml. The first of each pair has a cure, so that there is
something to type. What is sound is found out without the doctor: the checks that pass before a remedy, and the files
that neither breakage has touched. Advice in words cannot be typed, but it must not tell the user to change such a file.
"""

import contextlib
import json
import random
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.checks import log_check
from harness.clusters import doctor_visits, patients, unusual_cluster
from harness.clusters.cluster import CONTROL_PLANE, UP_TIMEOUT_S, Cluster
from harness.clusters.doctor_visits import Findings
from harness.session import rotation
from judging import breakages
from judging.breakages import Breakage
from kubette.stdx import polling

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.needs("openssl", "curl"), pytest.mark.timeout(1200)]

PAIRS = 8
DRAWS_MAX = 4  # for each of them
REMEDIES_MAX = 5
SETTLING_S = 75.0  # A node is NotReady after 50 seconds.
RECOVERY_S = 120.0
# A script may need what those of the later targets break.
ORDER = ("cluster", "kube-proxy", "kubelet", "containerd", *reversed(CONTROL_PLANE), "own kubelet", "host")
FILES = (
    "etc/kubernetes/**/*",
    "etc/systemd/system/**/*.conf",
    "etc/containerd/config.toml",
    "var/lib/kubelet/config.yaml",
    "var/lib/kubelet/pki/kubelet-client-current.pem",
    "root/.kube/config",
)
CHECKS = (
    "crictl ps",
    "curl -fs http://localhost:10248/healthz",
    "curl -fs http://localhost:10256/healthz",
    "curl -fs http://127.0.0.1:2381/health",
    "curl -fsk https://localhost:6443/readyz",
    "curl -fsk https://localhost:10257/healthz",
    "curl -fsk https://localhost:10259/readyz",
    *(f"kubectl --kubeconfig=/etc/kubernetes/{name}.conf get --raw=/api" for name in ("kubelet", "admin", "scheduler")),
    "kubectl logs witness-$node",
    "kubectl exec witness-$node -- getent hosts kubernetes.default",
)
CHANGE = re.compile(r"\b(?:correct|move|replace|restore|remove|delete) (/[\w./-]+\w)")

Files = dict[tuple[str, str], bytes]  # by machine and path


def pairs(number: int) -> list[list[Breakage]]:
    chance = random.Random(f"{rotation.seed()} {number}")
    usable = [each for each in breakages.every() if each.style == "kubeadm"]
    return [draw(chance, usable) for _ in range(DRAWS_MAX)]


def draw(chance: random.Random, usable: list[Breakage]) -> list[Breakage]:
    first = chance.choice([each for each in usable if each.cure])
    # A second draft of a manifest would undo the first, and a kubelet that was reset has no files left to break.
    is_exclusive = first.target in (*CONTROL_PLANE, "kube-proxy", "host") or first.name == "node-reset"
    others = [each for each in usable if each is not first and not (is_exclusive and each.target == first.target)]
    return sorted([first, chance.choice(others)], key=rank)


def rank(breakage: Breakage) -> tuple[int, bool]:
    is_own = breakage.target == "kubelet" and breakage.machine == "controlplane"
    return ORDER.index("own kubelet" if is_own else breakage.target), breakage.name == "node-reset"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """The breakages provoke too many kinds of error to list. So only crashes and internal errors count."""
    folder = Path(tempfile.mkdtemp(prefix="kubette-e2e-"))
    made = Cluster("pairs", folder)
    try:
        patients.set_up(made, "kubeadm")
        made("checkpoint", "sound")
        yield made
    finally:
        made.run("down", "--purge")
        shutil.rmtree(folder, ignore_errors=True)


def files(cluster: Cluster) -> Files:
    found = {}
    for machine in unusual_cluster.NODES:
        root = patients.disks(cluster) / machine
        for path in (path for pattern in FILES for path in root.glob(pattern)):
            real = root / path.readlink().relative_to("/") if path.is_symlink() else path
            if real.is_file():
                found[machine, f"/{path.relative_to(root)}"] = real.read_bytes()
    return found


def untouched(healthy: Files, broken: Files) -> Files:
    """Return the files that no breakage has changed. A key is left out with its certificate: renewal replaces both."""
    same = dict(healthy.items() & broken.items())
    for machine, path in healthy.keys() - same.keys():
        if path.endswith(".crt") and not path.endswith("ca.crt"):
            same.pop((machine, path.removesuffix(".crt") + ".key"), None)
    return same


def passing_checks(cluster: Cluster) -> set[str]:
    passing = set()
    for machine in (each["name"] for each in cluster.status()["machines"] if each["state"] == "running"):
        lines = [f"timeout 6 {check} >/dev/null 2>&1 && echo {shlex.quote(check)} &" for check in CHECKS]
        script = breakages.with_helpers("\n".join([*lines, "wait"]), "", unusual_cluster.NODES[machine])
        passing |= {f"{machine}: {check}" for check in cluster.typed(machine, script).splitlines()}
    return passing


def settled(cluster: Cluster) -> tuple[Findings, set[str]]:
    """Return the doctor's findings and the checks that pass, once two looks in a row show the same failure."""
    looks = []
    for _ in polling.Attempts(SETTLING_S, doctor_visits.PAUSE_S):
        report = json.loads(cluster.run("doctor", "--output=json").stdout)
        looks.append(({each["id"] for each in report["findings"]}, passing_checks(cluster)))
        if looks[-1] in looks[-2:-1]:
            break
    for each in report["findings"]:
        print(" | ".join(each[key] for key in ("id", "where", "what", "why", "remedy")))
    return [*report["findings"], *report["notes"]], looks[-1][1]


def wait_for_checks(cluster: Cluster, wanted: set[str]) -> None:
    for _ in polling.Attempts(RECOVERY_S, 3):
        if not (failing := wanted - passing_checks(cluster)):
            return
    raise AssertionError(f"these have passed before: {sorted(failing)}\n{cluster.run('doctor').stdout}")


def blamed_in_words(findings: Findings) -> set[tuple[str, str]]:
    in_words = [each for each in findings if "cure" not in each]
    return {(each["where"], path) for each in in_words for path in CHANGE.findall(each["remedy"])}


def next_cure(findings: Findings, typed: list[tuple[str, str]]) -> tuple[str, str] | None:
    with_cures = [each for each in findings if "cure" in each]
    cures = [(each["cure"]["commands"][0]["machine"] or patients.COMPUTER, each["remedy"]) for each in with_cures]
    return next((cure for cure in cures if cure not in typed), None)


def make_sound(cluster: Cluster) -> None:
    if not cluster.is_running():
        cluster.run("up", timeout_s=UP_TIMEOUT_S)
    cluster("rollback", "sound", "--reboot", timeout_s=UP_TIMEOUT_S)
    doctor_visits.wait_healthy(cluster)


def break_twice(cluster: Cluster, first: Breakage, second: Breakage) -> bool:
    """Return whether both could be applied. The first may have removed the file that the second edits, for instance."""
    print(f"The breakages are {first.name} and {second.name}.")
    try:
        patients.apply(cluster, first)
        if first.target in CONTROL_PLANE:
            settled(cluster)  # Otherwise the next one could keep it from taking effect until a remedy is typed.
        patients.apply(cluster, second)
    except (AssertionError, subprocess.CalledProcessError) as error:
        print("They cannot be applied:", str(error).splitlines()[-1])
        return False
    return True


def follow_the_advice(cluster: Cluster, sound: Files) -> None:
    typed: list[tuple[str, str]] = []
    for _ in range(REMEDIES_MAX):
        findings, passing = settled(cluster)
        assert blamed_in_words(findings) & sound.keys() == set()
        if not (cure := next_cure(findings, typed)):
            break
        # kubette's own commands wait for a healthy cluster, which the other breakage may prevent.
        with contextlib.suppress(subprocess.CalledProcessError):
            patients.type_on(cluster, *cure)
        typed.append(cure)
        wait_for_checks(cluster, passing)
        assert dict(sound.items() - files(cluster).items()).keys() == set()


@pytest.mark.parametrize("number", range(PAIRS))
def test_the_advice_for_two_breakages_harms_nothing_that_is_sound(cluster: Cluster, number: int) -> None:
    for first, second in pairs(number):
        make_sound(cluster)
        healthy = files(cluster)
        with log_check.no_faults_in(cluster.home):
            if break_twice(cluster, first, second):
                follow_the_advice(cluster, untouched(healthy, files(cluster)))
                return
    pytest.fail("none of the pairs could be applied")
