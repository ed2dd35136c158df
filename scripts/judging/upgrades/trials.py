"""Plays one setup on a machine, and compares the outcome with the rehearsal's verdict."""

import abc
import re
import shlex
import subprocess
import time
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from judging.upgrades.setups import Setup
from kubette.api import releases
from kubette.importer.reading import inputs
from kubette.importer.survey import Survey
from kubette.rehearsal import findings
from kubette.rehearsal.findings import Finding, Severity, Verdict
from kubette.rehearsal.upgrade import archives, plan

MANIFESTS = "/etc/kubernetes/manifests"
KUBELET_FILE = "/var/lib/kubelet/config.yaml"
CONFIGURATION = "/root/kubeadm.yaml"
ETCD_DATA = "/var/lib/etcd"
MOVED_ETCD_DATA = "/var/lib/etcd-restored"
_COMMAND_S_MAX = 600
_DUMPED = "nodes,pods,configmaps,secrets,deployments,daemonsets,events,prioritylevelconfigurations,flowschemas"
_SAVE = (
    "cd /etc/kubernetes/pki/etcd; "
    "etcdctl --cacert ca.crt --cert server.crt --key server.key snapshot save /root/etcd.db >&2; cat /root/etcd.db"
)


class Failure(Exception):
    """One of upstream's programs has refused something, or a setting is gone."""


class Machine(abc.ABC):
    """A control plane node. `programs` has the directory of each minor release."""

    def __init__(self, programs: dict[int, Path]) -> None:
        self.programs = programs

    @abc.abstractmethod
    def shell(self, script: str) -> list[str]:
        """Return the command that runs a script of bash there, as root and with an administrator's kubeconfig."""

    @abc.abstractmethod
    def create(self, setup: Setup) -> None:
        """Make a cluster from CONFIGURATION, and call `edit` on it. Raises Failure."""

    @abc.abstractmethod
    def upgrade(self, minor: int) -> None:
        """Upgrade the cluster, and see whether each component starts. Raises Failure."""

    def release(self, minor: int) -> str:
        return subprocess.check_output([self.programs[minor] / "kubeadm", "version", "-o", "short"], text=True).strip()

    def run(self, script: str, given: bytes = b"") -> bytes:
        done = subprocess.run(self.shell(script), input=given, capture_output=True, timeout=_COMMAND_S_MAX, check=False)
        if done.returncode:
            raise Failure(f"{script.splitlines()[0][:40]}: {last_words(done.stderr or done.stdout)}")
        return done.stdout

    def read(self, path: str) -> Any:
        return yaml.safe_load(self.run(f"cat {path}"))

    def write(self, path: str, text: str) -> None:
        self.run(
            f"install -D --mode=644 /dev/stdin /root/new && mkdir -p {Path(path).parent} && mv /root/new {path}",
            text.encode(),
        )

    def edit(self, setup: Setup) -> None:
        """Make the setup's changes by hand."""
        for program, flags in setup.edited_flags.items():
            pod = self.read(f"{MANIFESTS}/{program}.yaml")
            command = pod["spec"]["containers"][0]["command"]
            command += [word for word in _words(flags) if word not in command]
            self.write(f"{MANIFESTS}/{program}.yaml", yaml.safe_dump(pod))
        if setup.edited_fields:
            self.write(KUBELET_FILE, yaml.safe_dump(self.read(KUBELET_FILE) | setup.edited_fields))
        if setup.moves_etcd:
            # As after a restore, the old directory stays behind with old data.
            self.run(f"mv {ETCD_DATA} {MOVED_ETCD_DATA} && cp -a {MOVED_ETCD_DATA} {ETCD_DATA}")
            self.run(f"sed -i 's|path: {ETCD_DATA}$|path: {MOVED_ETCD_DATA}|' {MANIFESTS}/etcd.yaml")


def _words(flags: dict[str, str]) -> list[str]:
    return [f"--{name}={value}" for name, value in flags.items()]


def last_words(output: bytes) -> str:
    lines = output.decode(errors="replace").splitlines()
    errors = [
        line for line in lines if re.search(r"(?i)^(error|panic|F\d{4})|\[ERROR|command failed|^\s+- There", line)
    ]
    return " ".join((errors or lines)[-2:])[:400]


class Outcome(NamedTuple):
    """`failure` is why the real upgrade has failed, and is empty if it has worked."""

    failure: str
    found: list[Finding]

    @property
    def judgement(self) -> str:
        verdict = findings.verdict(self.found)
        if verdict is Verdict.UNDECIDED:
            return "undecided"
        if verdict is Verdict.WORKS:
            return "FALSE PASS" if self.failure else "both work"
        if not self.failure:
            return "FALSE FAILURE"
        first = min(one.stage for one in self.found if one.severity is Severity.FAILS)
        return "both fail" if self.failure.startswith(f"{first}:") else "both fail at different releases"


def prepare(machine: Machine, setup: Setup) -> None:
    """Make the cluster. Raises Failure if the setup does not even work in its first release."""
    machine.write(CONFIGURATION, setup.configuration(machine.release(setup.start)))
    for path, text in setup.files.items():
        machine.write(path, text)
    machine.create(setup)
    for command in (*setup.commands, *setup.habits):
        machine.run(command)


def play(machine: Machine, setup: Setup, directory: Path, uses_dump: bool) -> Outcome:
    """Collect the inputs as a user would, rehearse, and then upgrade."""
    cluster = directory / ("cluster.yaml" if uses_dump else "etcd.db")
    cluster.write_bytes(machine.run(f"kubectl get {_DUMPED} -A -o yaml --show-managed-fields" if uses_dump else _SAVE))
    archive = directory / "files.tar.gz"
    collect = archives.COMMAND.replace("sudo ", "")
    archive.write_bytes(machine.run(f"cd /root; {collect}; cat $(hostname).tar.gz"))
    survey = Survey(inputs.read([str(cluster), str(archive)]))
    rehearsed = plan.rehearse(survey, releases.parse(machine.release(setup.target)), time.time())
    found = [one for one in rehearsed.findings if one.severity is not Severity.NOTE]
    for minor in range(setup.start + 1, setup.target + 1):
        try:
            machine.upgrade(minor)
            _check_nothing_is_lost(machine, setup)
        except Failure as failure:
            return Outcome(f"1.{minor}: {failure}", found)
    return Outcome("", found)


def _check_nothing_is_lost(machine: Machine, setup: Setup) -> None:
    for program, flags in setup.edited_flags.items():
        for word in _words(flags):
            machine.run(f"grep -qF -e {shlex.quote(word)} {MANIFESTS}/{program}.yaml || ! echo lost {word} >&2")
    if lost := setup.edited_fields.keys() - machine.read(KUBELET_FILE).keys():
        raise Failure(f"the kubelet has lost {', '.join(lost)}")
    if setup.moves_etcd and MOVED_ETCD_DATA.encode() not in machine.run(f"cat {MANIFESTS}/etcd.yaml"):
        raise Failure("etcd is back on its old data")
    for command in setup.habits:
        machine.run(command)
