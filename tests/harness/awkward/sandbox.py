"""Starts a program once for each case, where it can harm nothing, and returns what it has printed.

The sandbox has its own user, network, mount and PID namespaces. Its only network is loopback. Its root directory has
the computer's programs read-only, and nothing else of the computer. Each case gets fresh directories to write in.

A case is forked from a process that has imported the program. It ends when the program exits, or when every process of
the sandbox is asleep: a server has then started with its value, or waits for something that will not come.

`python -m harness.awkward.sandbox PROGRAM ROOT` is the sandbox's first process. It reads cases and writes outcomes.
"""

import contextlib
import gc
import importlib
import json
import os
import pkgutil
import re
import resource
import signal
import socket
import subprocess
import sys
import time
import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, NamedTuple

import setproctitle
from pyroute2 import IPRoute

from harness.awkward import commands, documents
from harness.awkward.cases import Case
from harness.tls import pki
from kubette.component_base.node import init_client
from kubette.kernel import descriptors, syscalls
from kubette.stdx import forking

UNSHARE = ("unshare", "--map-root-user", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child")

_CHECKOUT = Path(__file__).resolve().parents[3]
_WRITABLE = ("/case", "/etc", "/opt", "/run", "/tmp", "/var")
_CASE_S = 3.0  # A period of zero keeps a server busy for ever.
_START_S = 30.0
_SAMPLE_S = 0.008
_SLEEPY_SAMPLES = 4
_MEMORY_BYTES = 2 << 30
_OUTPUT_BYTES = 1 << 20
_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/case", "LANG": "C.UTF-8", "KUBETTE_OFFLINE": "true"}
_SERVERS = {
    "etcd": "--data-dir=/servers/etcd --enable-v2 --unsafe-no-fsync",
    "kube-apiserver": commands.API_SERVER,
    "containerd": "--address=/servers/containerd.sock --root=/servers/root --state=/servers/state "
    + commands.SERVERS["containerd"],
    "kubette-init": "",
}
_ADDRESSES: dict[str, str | tuple[str, int]] = {
    "etcd": ("127.0.0.1", 2379),
    "kube-apiserver": ("127.0.0.1", 6443),
    "containerd": "/servers/containerd.sock",
    "kubette-init": commands.INIT_SOCKET,
}
_WITH_API = ("etcd", "kube-apiserver")
_WITH_RUNTIME = ("kubette-init", "containerd")
_NEEDS = {
    **dict.fromkeys(("etcd", "etcdutl", "kubette"), ()),
    "containerd": ("kubette-init",),
    **dict.fromkeys(("etcdctl", "kube-apiserver"), ("etcd",)),
    **dict.fromkeys(("crictl", "ctr"), _WITH_RUNTIME),
    "kubelet": (*_WITH_API, *_WITH_RUNTIME),
}
# kubeadm and kubette catch every exception. They print a traceback only when they are asked to.
_UNEXPECTED = re.compile(
    r"^Traceback \(most recent call last\)|^error: unexpected \w+: |Fatal Python error", re.MULTILINE
)


class Outcome(NamedTuple):
    """How a case has ended. `code` is None if the program was still running."""

    code: int | None
    output: str

    @property
    def has_crashed(self) -> bool:
        return _UNEXPECTED.search(self.output) is not None or self.code in (-signal.SIGSEGV, -signal.SIGABRT)


def outcomes(program: str, cases: Iterable[Case], directory: Path) -> Iterator[tuple[Case, Outcome]]:
    """Run the cases in one sandbox. `directory` must be empty."""
    command = [*UNSHARE, sys.executable, "-m", __name__, program, directory]
    environment = {**_ENVIRONMENT, "PYTHONPATH": str(_CHECKOUT / "tests")}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as box:
        assert box.stdin is not None
        assert box.stdout is not None
        for case in cases:
            print(json.dumps([case.group, case.words, case.environment, case.text()]), file=box.stdin, flush=True)
            line = box.stdout.readline()
            assert line, f"the sandbox has ended at {program} {case.group} {case.label}"
            yield case, Outcome(*json.loads(line))


def _enter(root: Path) -> None:
    """Leave the computer's files behind, except for programs."""
    syscalls.mount("", root, "tmpfs")
    for name in (*_WRITABLE, "/dev", "/proc", "/servers"):
        (root / name[1:]).mkdir()
    for name in ("/bin", "/lib", "/lib64", "/sbin", "/sys", "/usr"):
        _share(name, root / name[1:])
    for name in ("full", "null", "random", "urandom", "zero"):
        (root / "dev" / name).touch()
        syscalls.bind(f"/dev/{name}", f"{root}/dev/{name}")
    syscalls.mount("", root / "proc", "proc")
    _protect_kernel_settings(root / "proc")
    syscalls.mount("", root / "servers", "tmpfs")
    for directory in _python_directories():
        _share(directory, root / "servers/kept" / directory[1:])
    syscalls.pivot_root(root)
    for directory in _python_directories():
        _share(f"/servers/kept{directory}", Path(directory))
    syscalls.remount_readonly("/")
    with IPRoute() as network:
        network.link("set", index=1, state="up")
    socket.sethostname("sandbox")


def _protect_kernel_settings(proc: Path) -> None:
    """Make the settings read-only, because root may change them even from a user namespace."""
    _share(str(proc / "sys"), proc / "sys")


def _python_directories() -> list[str]:
    return sorted({str(_CHECKOUT), sys.prefix, sys.base_prefix} - {"/usr"})


def _share(source: str, target: Path) -> None:
    if os.path.exists(source):
        target.mkdir(parents=True, exist_ok=True)
        syscalls.bind(source, str(target))
        syscalls.set_tree_readonly(target)


def _right_files() -> dict[str, bytes]:
    """Return the files that the right command lines name."""
    authority = pki.Authority(Path("/servers"), "ca")
    issued = authority.issue("good", addresses=["127.0.0.1"], organization="system:masters")
    ca = Path("/servers/ca.crt").read_text()
    kubeconfig = documents.as_yaml(documents.KUBECONFIG)
    account = "/var/run/secrets/kubernetes.io/serviceaccount"
    texts = {
        "/etc/group": "root:x:0:\n",
        "/etc/hosts": "127.0.0.1 localhost sandbox\n",
        "/etc/passwd": "root:x:0:0::/case:/bin/sh\n",
        "/etc/resolv.conf": "nameserver 127.0.0.1\n",
        "/etc/kubernetes/admin.conf": kubeconfig,
        f"{account}/ca.crt": ca,
        f"{account}/token": "a",
        "/case/audit.yaml": documents.as_yaml(documents.AUDIT_POLICY),
        "/case/ca.crt": ca,
        "/case/Corefile": ".:53 {\n whoami\n}\n",
        "/case/good.conf": kubeconfig,
        "/case/good.crt": Path(issued.cert).read_text(),
        "/case/good.key": Path(issued.key).read_text(),
        "/case/pod.json": '{"metadata": {"name": "a", "namespace": "a", "uid": "a"}, "image": {"image": "a"}}',
    }
    return {name: text.encode() for name, text in texts.items()}


def _import_all_of(program: str) -> None:
    commands.main_of(program)
    package = importlib.import_module(".".join(commands.MAINS[program].split(".")[:2]).partition(":")[0])
    for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        if not found.name.endswith(".__main__"):
            importlib.import_module(found.name)


def _start(
    program: str, words: Sequence[str], environment: Mapping[str, str], files: Mapping[str, bytes], output: IO[bytes]
) -> int:
    def child() -> int:
        os.setsid()
        syscalls.unshare(syscalls.CLONE_NEWNS)
        for name in _WRITABLE:
            syscalls.mount("", name, "tmpfs", data="size=256m")
        for directory in _python_directories():  # The checkout may be in one of those directories.
            _share(f"/servers/kept{directory}", Path(directory))
        for name, content in files.items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_bytes(content)
        os.chdir("/case")
        os.environ.update(environment)
        resource.setrlimit(resource.RLIMIT_DATA, (_MEMORY_BYTES, _MEMORY_BYTES))
        forking.set_streams(os.open(os.devnull, os.O_RDONLY), output.fileno(), output.fileno())
        sys.stdin = open(os.devnull)  # noqa: SIM115
        return _run_init() if program == "kubette-init" else _run(program, words)

    return forking.start(child, failure_code=70)


def _run_init() -> int:
    """Run init as the first process of a PID namespace, with its socket where the runtime finds it."""

    def first_process() -> int:
        syscalls.mount("", "/proc", "proc")
        _protect_kernel_settings(Path("/proc"))
        inside = Path(init_client.SOCKET_PATH).parent
        inside.mkdir(parents=True)
        syscalls.bind(str(Path(commands.INIT_SOCKET).parent), str(inside))
        return _run("kubette-init", [])

    Path(commands.INIT_SOCKET).parent.mkdir(exist_ok=True)
    syscalls.unshare(syscalls.CLONE_NEWPID)
    return forking.wait(forking.start(first_process))


def _run(program: str, words: Sequence[str]) -> int:
    sys.argv = [program, *words]
    try:
        return commands.main_of(program)(words)
    except SystemExit as ended:
        return ended.code if isinstance(ended.code, int) else 1
    except Exception:
        traceback.print_exc()
        return 1
    finally:
        sys.stdout.flush()
        sys.stderr.flush()


def _are_all_asleep() -> bool:
    for status in Path("/proc").glob("[0-9]*/task/*/stat"):
        with contextlib.suppress(OSError, IndexError):  # The thread has ended.
            if status.parts[2] != "1" and status.read_bytes().rpartition(b") ")[2][0] in b"RD":
                return False
    return True


def _settle(pid: int, timeout_s: float) -> int | None:
    """Wait until the process has exited or nothing runs any more. Return its exit code, or None."""
    deadline = time.monotonic() + timeout_s
    sleepy = 0
    while sleepy < _SLEEPY_SAMPLES and time.monotonic() < deadline:
        time.sleep(_SAMPLE_S)  # No event tells that every process sleeps.
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            return os.waitstatus_to_exitcode(status)
        sleepy = sleepy + 1 if _are_all_asleep() else 0
    return None


def _end(pid: int) -> None:
    """Kill a process with its group, and reap them."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(pid, signal.SIGKILL)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.waitpid(-pid, 0)


def _try(program: str, words: Sequence[str], environment: Mapping[str, str], files: Mapping[str, bytes]) -> Outcome:
    with os.fdopen(descriptors.memory_file("output"), "w+b") as output:
        pid = _start(program, words, environment, files, output)
        code = _settle(pid, _CASE_S)
        _end(pid)
        return Outcome(code, os.pread(output.fileno(), _OUTPUT_BYTES, 0).decode(errors="replace"))


@contextlib.contextmanager
def _servers(names: Sequence[str], files: Mapping[str, bytes]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, ["rm", "-rf", "/servers/etcd", "/servers/root", "/servers/state"], check=True)
        output = stack.enter_context(open("/servers/output", "wb"))
        for name in names:
            pid = _start(name, _SERVERS[name].split(), {}, files, output)
            stack.callback(_end, pid)
            deadline = time.monotonic() + _START_S
            while not _is_listening(name):
                is_starting = _settle(pid, _START_S) is None and time.monotonic() < deadline
                assert is_starting, f"{name} has not started: {Path('/servers/output').read_text()}"
            _settle(pid, _START_S)
        yield


def _is_listening(server: str) -> bool:
    address = _ADDRESSES[server]
    with socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET) as probe:
        return probe.connect_ex(address) == 0


def _show_kubeadms_bugs() -> None:
    """Let kubeadm print the traceback of an exception that nobody has raised on purpose."""
    report = commands.kubeadm._failed

    def failed(error: Exception) -> int:
        cause = commands.kubeadm._innermost(error)
        if not isinstance(cause, OSError) and not type(cause).__module__.startswith("kubette."):
            traceback.print_exception(cause)
        return report(error)

    commands.kubeadm._failed = failed


def _serve(program: str, root: Path) -> None:
    needs = _NEEDS.get(program, _WITH_API)
    for name in (program, "etcd", "etcdctl", *needs):
        _import_all_of(name)
    _show_kubeadms_bugs()
    setproctitle.getproctitle()  # The library finds the space for a title only before the environment changes.
    _enter(root)
    files = _right_files()
    with _servers(["etcd"], files):
        _try("etcdctl", ["snapshot", "save", "/servers/snapshot.db"], {}, files)
    files["/case/snapshot.db"] = Path("/servers/snapshot.db").read_bytes()
    gc.freeze()
    with contextlib.ExitStack() as stack:
        last_group = None
        for group, words, environment, text in map(json.loads, sys.stdin):
            # etcdctl's commands can leave etcd useless.
            if last_group is None or (program == "etcdctl" and group != last_group):
                stack.close()
                stack.enter_context(_servers(needs, files))
            last_group = group
            tried = {f"/case/{documents.FILE}": text.encode(errors="surrogateescape")}
            print(json.dumps(_try(program, words, environment, files | tried)), flush=True)


if __name__ == "__main__":
    _serve(sys.argv[1], Path(sys.argv[2]))
