"""Lets a suite of controller-runtime's envtest run in the explorer as it does alone.

Alone, the suite starts an etcd and an API server. Nothing else acts on its objects, so it sets their statuses by hand.
Its command does not show that it is such a suite. So every command gets stand-ins for those two programs. At first they
only leave a note of their flags, and the API server fails. If the notes appear, the explorer begins again in a cluster
that is reduced to those two servers, and the stand-ins then lead the suite to it (`envtest_stand_ins.py`).
"""

import contextlib
import os
import re
import shlex
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

from kubette.cluster import envtest_programs, envtest_server, fault_journal, host_programs
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import CommandError
from kubette.explorer.running import envtest_stand_ins
from kubette.library.cluster import Cluster
from kubette.machines import layout
from kubette.stdx import files, polling
from kubette.stdx.printable import multiline, printable

GO_TIMEOUT_S = 30.0
RESTART_TIMEOUT_S = 120.0
LOOK_S = 0.2
IGNORES_CLUSTER = (
    "cannot explore this envtest suite: it starts an API server of its own choice; "
    "let TEST_ASSET_KUBE_APISERVER or KUBEBUILDER_ASSETS choose that program"
)
SERVICE_NETWORK = "10.0.0.0/24"  # envtest's
_ETCD = "etcd"
_API_SERVER = "kube-apiserver"
# The cluster's API server gets these flags of a suite.
_ADOPTED = (
    "disable-admission-plugins",
    "enable-admission-plugins",
    "feature-gates",
    "runtime-config",
    "service-node-port-range",
)
_PLAIN_VALUE = re.compile(r"[\w,=./-]*")  # It needs no quotes in sed or in a unit.
# These say where a server and its keys are, or the cluster has them anyway.
_SETTLED = re.compile(
    r"(advertise-address|bind-address|secure-port|cert-dir|client-ca-file|etcd-servers|tls-(cert|private-key)-file"
    r"|service-account-(issuer|key-file|signing-key-file))=.*"
    rf"|allow-privileged=true|authorization-mode=RBAC|service-cluster-ip-range={SERVICE_NETWORK}"
)
# The changes are in /run, because a boot waits for the node and its controllers. `override UNIT SCRIPT` edits the
# command line of a unit with sed.
_STOP = r"""
set -e
override() {
  mkdir -p /run/systemd/system/$1.service.d
  {
    printf '[Service]\nExecStart=\n'
    sed -n '/^ExecStart=/,/[^\\]$/p' /etc/systemd/system/$1.service | sed "$2"
  } >/run/systemd/system/$1.service.d/envtest.conf
}
systemctl stop kubelet kube-proxy kube-scheduler kube-controller-manager
override kube-apiserver "/--encryption-provider-config=/d; /--runtime-config=/d; /--service-node-port-range=/d
s|--enable-admission-plugins=[^ ]*|$2|"
override kube-controller-manager "s/--leader-elect=true/--leader-elect=false --controllers=$1/"
systemctl daemon-reload
systemctl restart kube-apiserver
"""
_OF_CLUSTER = "deployments,replicasets,pods,services"


@dataclass(frozen=True, slots=True)
class Suite:
    """What a suite expects. It `has_garbage_collection` if its programs are from `kubette envtest` with that flag.

    Its API server gets the `flags`. A suite that `has_own_server` does not start our stand-in for that, so all that
    we can do is to ask it to use an existing cluster.
    """

    has_garbage_collection: bool = False
    flags: tuple[str, ...] = ("--disable-admission-plugins=ServiceAccount",)
    ignored_flags: tuple[str, ...] = ()
    has_own_server: bool = False


def config(original: ClusterConfig) -> ClusterConfig:
    """Return the settings of a cluster that can be reduced. In this style, the servers run without a kubelet."""
    bare = ClusterConfig(style="systemd", workers=0, service_network=SERVICE_NETWORK)
    if original.upstream:
        return replace(bare, upstream=original.upstream)
    return replace(bare, kubernetes_version=original.kubernetes_version)


def variables(cluster_dir: layout.Layout, suite: Suite | None) -> dict[str, str]:
    """Write the stand-ins, and return the variables for a command that may be a Go test."""
    directory = _directory(cluster_dir)
    for each in (directory.parent, directory):
        each.mkdir(mode=0o700, exist_ok=True)
    for program in (_ETCD, _API_SERVER):
        files.write_atomic(directory / program, _stand_in(cluster_dir, program, suite), 0o755)
    found = {
        # envtest prefers these to KUBEBUILDER_ASSETS, which a Makefile sets itself.
        "TEST_ASSET_ETCD": str(directory / _ETCD),
        "TEST_ASSET_KUBE_APISERVER": str(directory / _API_SERVER),
        envtest_programs.STAND_INS_VARIABLE: str(directory),
        "GOFLAGS": f"{_go_flags()} -count=1".strip(),  # Go would print the result of the run before.
    }
    return found | {"USE_EXISTING_CLUSTER": "true"} if suite and suite.has_own_server else found


def _stand_in(cluster_dir: layout.Layout, program: str, suite: Suite | None) -> str:
    note = shlex.quote(str(_note(cluster_dir, program)))
    command = shlex.join([sys.executable, "-P", "-m", envtest_stand_ins.__name__, str(cluster_dir.root), program])
    lines = [
        "#!/bin/sh",
        '[ "$1" = --help ] && exit 0',  # envtest looks there for flags that only some releases have.
        f"""printf '%s\\0' "$KUBEBUILDER_ASSETS" "$@" >{note}""",
        "export SUITE_PID=$PPID",
        f'exec {command} "$@"' if suite or program == _ETCD else "exit 1",
    ]
    return "\n".join(lines) + "\n"


def _go_flags() -> str:
    """Return the user's flags, which may also come from the file that `go env -w` writes."""
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        environment = {**os.environ, "GOTOOLCHAIN": "local"}
        command = ["go", "env", "GOFLAGS"]
        done = subprocess.run(command, env=environment, capture_output=True, timeout=GO_TIMEOUT_S, check=True)
        return os.fsdecode(done.stdout).strip()
    return os.environ.get("GOFLAGS", "")


def noticed(cluster_dir: layout.Layout) -> Suite | None:
    """Return the suite that has tried to start its own servers, if there was one."""
    notes = [_note(cluster_dir, program) for program in (_API_SERVER, _ETCD)]
    note = next(filter(Path.exists, notes), None)
    if note is None:
        return None
    assets, *words = os.fsdecode(note.read_bytes()).split("\0")
    has_garbage_collection = Path(assets).name.endswith(host_programs.WITH_GARBAGE_COLLECTION)
    if note.stem == _ETCD:
        return Suite(has_garbage_collection, has_own_server=True)
    adopted = []
    ignored = []
    for name, value in sorted(envtest_stand_ins.read_flags(words).items()):
        if name in _ADOPTED and _PLAIN_VALUE.fullmatch(value):
            adopted.append(f"--{name}={value}")
        elif not _SETTLED.fullmatch(f"{name}={value}"):
            ignored.append(f"--{name}")
    return Suite(has_garbage_collection, tuple(adopted), tuple(ignored))


def _directory(cluster_dir: layout.Layout) -> Path:
    return fault_journal.folder(cluster_dir) / "envtest"


def _note(cluster_dir: layout.Layout, program: str) -> Path:
    return _directory(cluster_dir) / f"{program}.started"


def reduce(cluster: Cluster, suite: Suite) -> None:
    """Leave only etcd and the API server running, with envtest's flags, and remove the objects that envtest lacks."""
    (machine,) = cluster.machines.values()
    # The kubelet has to see the pods go, or their containers would stay.
    cluster.kubectl("delete", _OF_CLUSTER, "--namespace=kube-system", "--all")
    machine.run("/bin/sh", "-c", _STOP, "sh", envtest_server.CONTROLLERS, " ".join(suite.flags))

    def is_ready() -> bool:
        return cluster.kubectl.run("get", "--raw=/readyz").returncode == 0

    if not any(is_ready() for _ in polling.Attempts(RESTART_TIMEOUT_S, LOOK_S)):
        log = multiline(machine.logs("kube-apiserver", 10))
        raise CommandError(printable("cannot start the API server with envtest's flags:", log))
    cluster.kubectl("delete", "nodes,csinodes,storageclasses,serviceaccounts,configmaps", "--all", "--wait=false")
    if suite.has_garbage_collection:
        machine.run("systemctl start kube-controller-manager")
