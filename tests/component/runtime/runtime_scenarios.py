"""What happens inside the machine of test_runtime.py: the real runtime under the real init, driven over its socket.

`runtime_tool_scenarios` runs them as a unit of that machine. Each scenario is a function; what it raises is its result.
"""

import asyncio
import contextlib
import fcntl
import functools
import io
import json
import os
import queue
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import traceback
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
import psutil

from harness.processes.eventually import eventually
from kubette.component_base.node import init_client
from kubette.cri import api_pb2 as cri
from kubette.cri import services
from kubette.runtime import ctr
from kubette.runtime.crictl import program as crictl_program

CONTAINERD = str(Path(sys.executable).with_name("containerd"))
OWN_PID = cri.NamespaceOption(pid=cri.CONTAINER)
SCENARIOS: dict[str, Callable[["Node"], None]] = {}
DEADLINE_S = 60.0
NS_GET_USERNS = 0xB701
BUNDLES = Path("/run/containerd/io.containerd.runtime.v2.task/k8s.io")


def scenario(function: Callable[["Node"], None]) -> Callable[["Node"], None]:
    SCENARIOS[function.__name__] = function
    return function


def refusal(call: Callable[[], Any]) -> Any:
    """The error of a call that must not succeed."""
    try:
        call()
    except grpc.RpcError as error:
        return error
    raise AssertionError("the call succeeded")


def typed(line: str, stdin: str = "", terminal: int | None = None) -> tuple[int, str]:
    """Run crictl or ctr in this process, and return its exit code and all that it has printed.

    Log lines are shortened to the form that they have on a terminal. With a `terminal`, that is the standard input.
    """
    name, *words = shlex.split(line)
    with tempfile.TemporaryFile(buffering=0) as source:
        os.pwrite(source.fileno(), stdin.encode(), 0)
        os.dup2(source.fileno() if terminal is None else terminal, 0)
    printed = io.BytesIO()
    stream = io.TextIOWrapper(printed, "utf-8", write_through=True)
    with contextlib.redirect_stdout(stream), contextlib.redirect_stderr(stream):
        code = ctr.main(words) if name == "ctr" else crictl_program.main([f"--timeout={DEADLINE_S}s", *words])
    logged = re.compile(r'^time="\S+" level=(\w{4})\w* msg=(".*")$', re.MULTILINE)
    return code, logged.sub(lambda line: f"{line[1].upper()}[0000] {json.loads(line[2])}", printed.getvalue().decode())


class Node:
    """One runtime, and the calls of a kubelet."""

    def __init__(self) -> None:
        self.process = self.start()
        channel = grpc.insecure_channel(services.SOCKET)
        self.runtime = services.Stub(channel, services.RUNTIME_SERVICE)
        self.images = services.Stub(channel, services.IMAGE_SERVICE)
        assert not self.network_ready()
        network = cri.NetworkConfig(pod_cidr="10.244.7.0/24")
        self.runtime.UpdateRuntimeConfig(
            cri.UpdateRuntimeConfigRequest(runtime_config=cri.RuntimeConfig(network_config=network))
        )
        for image in ("nginx", "busybox"):
            self.images.PullImage(cri.PullImageRequest(image=cri.ImageSpec(image=image)))

    def start(self) -> "subprocess.Popen[bytes]":
        return subprocess.Popen([CONTAINERD, "--cni-bin-dir=/run/cni-bin"])

    def network_ready(self) -> bool:
        try:
            status = self.runtime.Status(cri.StatusRequest(), timeout=DEADLINE_S, wait_for_ready=True).status
        except grpc.RpcError as error:
            if error.code() is not grpc.StatusCode.UNAVAILABLE:
                raise
            return False  # it went out by the connection to a runtime that was killed
        return {c.type: c.status for c in status.conditions}["NetworkReady"]

    def sandbox(
        self,
        name: str,
        options: cri.NamespaceOption = OWN_PID,
        sysctls: dict[str, str] | None = None,
        handler: str = "",
        **more: Any,
    ) -> tuple[str, cri.PodSandboxConfig]:
        context = cri.LinuxSandboxSecurityContext(namespace_options=options)
        config = cri.PodSandboxConfig(
            metadata=cri.PodSandboxMetadata(name=name, uid=f"{name}-uid", namespace="default"),
            hostname=name,
            log_directory=f"/var/log/pods/{name}",
            linux=cri.LinuxPodSandboxConfig(security_context=context, sysctls=sysctls),
            **more,
        )
        request = cri.RunPodSandboxRequest(config=config, runtime_handler=handler)
        return self.runtime.RunPodSandbox(request).pod_sandbox_id, config

    def container(self, sandbox: tuple[str, cri.PodSandboxConfig], image: str, *command: str, **more: Any) -> str:
        container_id = self.create(sandbox, image, *command, **more)
        self.runtime.StartContainer(cri.StartContainerRequest(container_id=container_id))
        return container_id

    def create(
        self,
        sandbox: tuple[str, cri.PodSandboxConfig],
        image: str,
        *command: str,
        security: dict[str, Any] | None = None,
        **more: Any,
    ) -> str:
        options = sandbox[1].linux.security_context.namespace_options
        context = cri.LinuxContainerSecurityContext(namespace_options=options, **(security or {}))
        config = cri.ContainerConfig(
            metadata=cri.ContainerMetadata(name="main"),
            image=cri.ImageSpec(image=image),
            command=command,
            log_path="main/0.log",
            linux=cri.LinuxContainerConfig(security_context=context),
            **more,
        )
        request = cri.CreateContainerRequest(pod_sandbox_id=sandbox[0], config=config, sandbox_config=sandbox[1])
        container_id: str = self.runtime.CreateContainer(request).container_id
        return container_id

    def status(self, container_id: str) -> cri.ContainerStatus:
        status: cri.ContainerStatus = self.runtime.ContainerStatus(
            cri.ContainerStatusRequest(container_id=container_id)
        ).status
        return status

    def output(self, container_id: str) -> str:
        """What a container has written, once it has ended."""
        eventually(lambda: self.status(container_id).state == cri.CONTAINER_EXITED)
        lines = Path(self.status(container_id).log_path).read_text().splitlines()
        return "\n".join(line.split(" ", 3)[3] for line in lines)

    def run(self, name: str, *command: str, **more: Any) -> str:
        return self.output(self.container(self.sandbox(name), "busybox", *command, **more))

    def exec(self, container_id: str, *command: str, timeout: int = 10) -> cri.ExecSyncResponse:
        response: cri.ExecSyncResponse = self.runtime.ExecSync(
            cri.ExecSyncRequest(container_id=container_id, cmd=command, timeout=timeout)
        )
        return response

    def address(self, sandbox_id: str) -> str:
        return str(
            self.runtime.PodSandboxStatus(cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox_id)).status.network.ip
        )

    def remove(self, sandbox_id: str) -> None:
        self.runtime.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox_id))
        self.runtime.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox_id))


@scenario
def a_pod_is_reached_from_the_machine_and_from_another_pod(node: Node) -> None:
    web = node.sandbox("web")
    node.container(web, "nginx")
    address = node.address(web[0])
    page = eventually(lambda: _get(f"http://{address}/"))
    assert b"Welcome to nginx!" in page
    assert "Welcome to nginx!" in node.run("visitor", "wget", "-qO-", f"http://{address}/")


@scenario
def a_container_of_pause_shows_its_own_command_line_and_has_no_shell(node: Node) -> None:
    node.images.PullImage(cri.PullImageRequest(image=cri.ImageSpec(image="registry.k8s.io/pause:3.1")))
    sandbox = node.sandbox("no-shell")
    container = node.container(sandbox, "registry.k8s.io/pause:3.1")
    request = cri.ContainerStatusRequest(container_id=container, verbose=True)
    pid = json.loads(node.runtime.ContainerStatus(request).info["info"])["pid"]
    eventually(lambda: Path(f"/proc/{pid}/cmdline").read_bytes() == b"/pause\0")
    assert "executable file not found in $PATH" in refusal(lambda: node.exec(container, "sh")).details()
    assert "no such file or directory" in refusal(lambda: node.exec(container, "/bin/sh")).details()
    node.remove(sandbox[0])


@scenario
def a_pod_runs_only_with_a_handler_that_the_runtime_announces(node: Node) -> None:
    announced = [handler.name for handler in node.runtime.Status(cri.StatusRequest()).runtime_handlers]
    assert announced == ["", "runc", "test-handler"]
    assert node.sandbox("known", handler="test-handler")
    assert 'no runtime for "kata"' in refusal(lambda: node.sandbox("unknown", handler="kata")).details()


def _get(url: str) -> bytes:
    try:
        with urllib.request.urlopen(url, timeout=5) as response:
            return bytes(response.read())
    except OSError:
        return b""


@scenario
def a_container_sees_its_own_processes_hostname_and_tree(node: Node) -> None:
    seen = node.run(
        "own",
        "sh",
        "-c",
        (
            "echo $$; hostname; touch /usr/share/x /x && ls -d /usr/share/x; ls /etc/hostname; touch "
            "/proc/sys/kernel/x 2>/dev/null || echo ro"
        ),
    )
    assert seen.splitlines() == ["1", "own", "/usr/share/x", "/etc/hostname", "ro"]
    assert not Path("/usr/share/x").exists()


@scenario
def an_exit_code_a_signal_and_a_missing_program_are_told_apart(node: Node) -> None:
    seven = node.container(node.sandbox("seven"), "busybox", "sh", "-c", "exit 7")
    eventually(lambda: node.status(seven).state == cri.CONTAINER_EXITED)
    assert (node.status(seven).exit_code, node.status(seven).reason) == (7, "Error")
    slow = node.container(node.sandbox("slow"), "busybox", "sh", "-c", "while :; do sleep 1; done")
    node.runtime.StopContainer(cri.StopContainerRequest(container_id=slow, timeout=0))
    assert node.status(slow).exit_code == 128 + signal.SIGKILL
    sandbox = node.sandbox("missing")
    error = refusal(lambda: node.container(sandbox, "busybox", "nosuch"))
    assert 'exec: "nosuch": executable file not found in $PATH: unknown' in error.details()
    (listed,) = node.runtime.ListContainers(
        cri.ListContainersRequest(filter=cri.ContainerFilter(pod_sandbox_id=sandbox[0]))
    ).containers
    assert (node.status(listed.id).exit_code, node.status(listed.id).reason) == (128, "StartError")


@scenario
def a_stop_signal_is_heard_within_its_grace(node: Node) -> None:
    container = node.container(
        node.sandbox("graceful"), "busybox", "sh", "-c", "trap 'echo bye; exit 3' TERM; while :; do sleep 0.05; done"
    )
    node.exec(container, "true")
    node.runtime.StopContainer(cri.StopContainerRequest(container_id=container, timeout=10))
    assert node.status(container).exit_code == 3
    assert node.output(container) == "bye"


@scenario
def a_second_stop_sends_no_second_signal_and_may_end_the_grace_sooner(node: Node) -> None:
    script = "trap 'echo heard; touch /heard' TERM; touch /ready; while :; do sleep 0.05; done"
    container = node.container(node.sandbox("stubborn"), "busybox", "sh", "-c", script)
    eventually(lambda: node.exec(container, "test", "-e", "/ready").exit_code == 0)
    first = node.runtime.StopContainer.future(cri.StopContainerRequest(container_id=container, timeout=600))
    eventually(lambda: node.exec(container, "test", "-e", "/heard").exit_code == 0)
    first.cancel()
    node.runtime.StopContainer(cri.StopContainerRequest(container_id=container, timeout=1))
    assert node.output(container) == "heard"
    assert node.status(container).exit_code == 128 + signal.SIGKILL


@scenario
def the_runtime_may_be_killed_and_nothing_is_lost(node: Node) -> None:
    sandbox = node.sandbox("survivor")
    container = node.container(sandbox, "busybox", "sh", "-c", "exec sleep 1000")
    gone = node.container(
        node.sandbox("short"),
        "busybox",
        "sh",
        "-c",
        "while [ ! -e /stop/it ]; do sleep 0.05; done; exit 9",
        mounts=[_volume()],
    )
    wait = "while [ ! -e /stop/it ]; do sleep 0.05; done"
    done = node.container(node.sandbox("done"), "busybox", "sh", "-c", wait, mounts=[_volume()])
    pid = process_of(node, container)
    begun = node.container(node.sandbox("begun"), "busybox", "sleep", "1000")
    node.process.kill()
    node.process.wait()
    # As if it had been killed between the start of these and writing that down.
    for unwritten in (begun, done):
        written = Path("/var/lib/containerd/io.containerd.grpc.v1.cri/containers", unwritten, "status")
        written.write_text(json.dumps({**json.loads(written.read_text()), "started_at": 0, "pid": 0}))
    # As if it had been killed while it wrote a file. `removal_leaves_nothing` has to remove this sandbox.
    (BUNDLES / sandbox[0] / ".config.json.draft").touch()
    Path("/run/volume/it").touch()
    eventually(lambda: not _processes(wait))
    node.process = node.start()
    eventually(node.network_ready)
    assert process_of(node, container) == pid
    eventually(lambda: node.status(gone).state == cri.CONTAINER_EXITED)
    assert node.status(gone).exit_code == 9
    eventually(lambda: node.status(done).reason == "Completed")
    assert node.status(begun).state == cri.CONTAINER_RUNNING
    assert node.exec(begun, "hostname").stdout == b"begun\n"
    assert node.exec(container, "hostname").stdout == b"survivor\n"
    assert node.address(sandbox[0]).startswith("10.244.7.")


@scenario
def a_start_that_init_still_carries_out_ends_when_its_container_is_removed(node: Node) -> None:
    container = node.create(node.sandbox("overtaken"), "busybox", "true")

    async def start_unit() -> None:
        """Leave what a runtime leaves that is killed during a start: a launcher that has written no PID yet."""
        async with init_client.connect(init_client.SOCKET_PATH) as init:
            properties = {"ExecStart": ["/bin/sleep", "4713"]}
            await init.call("StartTransientUnit", name=f"cri-{container}.scope", properties=properties)

    asyncio.run(start_unit())
    eventually(lambda: _processes("sleep 4713"))
    assert node.status(container).state == cri.CONTAINER_CREATED
    node.runtime.RemoveContainer(cri.RemoveContainerRequest(container_id=container))
    assert not _processes("sleep 4713")


@scenario
def what_is_started_for_a_kubelet_that_is_gone_does_not_run_unknown_to_all(node: Node) -> None:
    """Its calls are cancelled half way when it is restarted. The start of a container then runs to its end."""
    container = node.create(node.sandbox("forsaken"), "busybox", "sleep", "4711")
    start = node.runtime.StartContainer.future(cri.StartContainerRequest(container_id=container))
    eventually((BUNDLES / container / "config.json").exists)
    start.cancel()
    eventually(lambda: node.status(container).state != cri.CONTAINER_CREATED)
    assert node.status(container).state == cri.CONTAINER_RUNNING
    assert _processes("sleep 4711")

    metadata = cri.PodSandboxMetadata(name="unwanted", uid="unwanted-uid", namespace="default")
    before = set(BUNDLES.glob("*/config.json"))
    run = node.runtime.RunPodSandbox.future(cri.RunPodSandboxRequest(config=cri.PodSandboxConfig(metadata=metadata)))
    (begun,) = eventually(lambda: set(BUNDLES.glob("*/config.json")) - before)
    run.cancel()

    def known() -> list[str]:
        ready = cri.PodSandboxFilter(state=cri.PodSandboxStateValue(state=cri.SANDBOX_READY))
        return [sandbox.id for sandbox in node.runtime.ListPodSandbox(cri.ListPodSandboxRequest(filter=ready)).items]

    eventually(lambda: not begun.exists() or begun.parent.name in known())
    eventually(lambda: len(_processes("/pause")) == len(known()))


def _processes(words: str) -> list[str]:
    """The command lines that end so."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it is gone
            found.append((process / "cmdline").read_bytes().decode(errors="replace").replace("\0", " ").strip())
    return [line for line in found if line.endswith(words)]


def _volume() -> cri.Mount:
    Path("/run/volume").mkdir(exist_ok=True)
    return cri.Mount(container_path="/stop", host_path="/run/volume", readonly=True)


def process_of(node: Node, container: str) -> int:
    info = node.runtime.ContainerStatus(cri.ContainerStatusRequest(container_id=container, verbose=True)).info["info"]
    return int(json.loads(info)["pid"])


@scenario
def exec_answers_output_exit_code_and_deadline(node: Node) -> None:
    container = node.container(node.sandbox("execs"), "busybox", "sleep", "1000")
    done = node.exec(container, "sh", "-c", "echo out; echo err >&2; exit 4")
    assert (done.stdout, done.stderr, done.exit_code) == (b"out\n", b"err\n", 4)
    assert refusal(lambda: node.exec(container, "sleep", "60", timeout=1)).code() is grpc.StatusCode.DEADLINE_EXCEEDED
    eventually(lambda: b"sleep 60" not in node.exec(container, "ps", "ax").stdout)


@scenario
def execs_are_forks_of_one_helper_that_may_be_killed(node: Node) -> None:
    container = node.container(
        node.sandbox("forks"), "busybox", "sleep", "1000", security={"run_as_user": cri.Int64Value(value=1000)}
    )
    assert node.exec(
        container, "sh", "-c", "ls /proc/$$/fd; id -u > /dev/stdout; grep SigIgn /proc/$$/status"
    ).stdout.split() == [*(b"0", b"1", b"2", b"1000", b"SigIgn:", b"0" * 16)]
    (helper,) = psutil.Process(node.process.pid).children()
    requests = [cri.ExecSyncRequest(container_id=container, cmd=["sh", "-c", f"echo {n}; exit {n}"]) for n in range(40)]
    answers = [call.result() for call in [node.runtime.ExecSync.future(request) for request in requests]]
    assert [(int(answer.stdout), answer.exit_code) for answer in answers] == [(n, n) for n in range(40)]
    assert psutil.Process(node.process.pid).children(recursive=True) == [helper]
    helper.kill()
    eventually(lambda: helper.status() == psutil.STATUS_ZOMBIE)
    assert node.exec(container, "sh", "-c", "kill $$").exit_code == 128 + signal.SIGTERM


@scenario
def security_context_is_applied(node: Node) -> None:
    who = {
        "run_as_user": cri.Int64Value(value=1000),
        "run_as_group": cri.Int64Value(value=2000),
        "supplemental_groups": [3000],
    }
    security = {**who, "readonly_rootfs": True, "no_new_privs": True}
    seen = node.run(
        "secure",
        "sh",
        "-c",
        "id -u; id -g; id -G; touch /x; grep -E 'CapEff|NoNew' /proc/self/status",
        security=security,
    )
    # Output and errors are two pipes: their lines keep no order among each other.
    assert [line for line in seen.splitlines() if line.replace(" ", "").isdigit()] == ["1000", "2000", "2000 3000"]
    assert "Read-only file system" in seen
    words = seen.split()
    assert (words[words.index("CapEff:") + 1], words[words.index("NoNewPrivs:") + 1]) == ("0" * 16, "1")


@scenario
def a_localhost_seccomp_profile_is_applied(node: Node) -> None:
    def security(name: str, profile: object, **more: Any) -> dict[str, Any]:
        if profile is not None:
            Path(f"/run/{name}.json").write_text(json.dumps(profile))
        own = cri.SecurityProfile(profile_type=cri.SecurityProfile.Localhost, localhost_ref=f"/run/{name}.json")
        return {"seccomp": own, **more}

    signal_10 = {"index": 1, "op": "SCMP_CMP_EQ", "value": 10}
    rules = [
        {"names": ["mkdir", "mkdirat", "no_such_call"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28},
        {"names": ["kill"], "action": "SCMP_ACT_ERRNO", "args": [signal_10]},
    ]
    profile = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules}
    for name, no_new_privs in (("early", False), ("late", True)):
        pod = node.sandbox(name)
        running = node.container(
            pod, "busybox", "sleep", "60", security=security(name, profile, no_new_privs=no_new_privs)
        )
        done = node.exec(
            running, "sh", "-c", "mkdir /tmp/a; kill -0 1 && echo asked; kill -10 1; grep Seccomp: /proc/1/status"
        )
        assert done.stdout.split() == [b"asked", b"Seccomp:", b"2"]
        assert b"No space left on device" in done.stderr
        assert b"Operation not permitted" in done.stderr
        node.remove(pod[0])
    pod = node.sandbox("nothing")
    for name, wrong, message in (
        ("missing", None, 'cannot load seccomp profile "/run/missing.json"'),
        ("typo", {"defaultAction": "ALLOW"}, 'defaultAction: string "ALLOW" is not a valid action'),
    ):
        assert (
            message
            in refusal(functools.partial(node.create, pod, "busybox", "true", security=security(name, wrong))).details()
        )
    nothing = security("nothing", {"defaultAction": "SCMP_ACT_ERRNO"}, no_new_privs=True)
    stopped = node.container(pod, "busybox", "true", security=nothing)
    eventually(lambda: node.status(stopped).state == cri.CONTAINER_EXITED)
    assert node.status(stopped).exit_code > 128  # It cannot even exit, so a signal ends it.
    node.remove(pod[0])


@scenario
def a_pod_that_shares_its_process_namespace_has_pause_as_its_init(node: Node) -> None:
    sandbox = node.sandbox("shared", cri.NamespaceOption(pid=cri.POD))
    tracer = {"capabilities": cri.Capability(add_capabilities=["SYS_PTRACE", "DAC_READ_SEARCH"])}
    script = "tr '\\0' ' ' </proc/1/cmdline; ls /proc/1/root/"
    seen = node.output(node.container(sandbox, "busybox", "sh", "-c", script, security=tracer)).split()
    assert seen[0] == "/pause"
    assert "usr" in seen
    assert "var" not in seen, "the root of pause is the machine's"


@scenario
def a_pod_sets_the_sysctls_of_its_own_namespaces_and_no_others(node: Node) -> None:
    machines = Path("/proc/sys/kernel/shm_rmid_forced").read_text()
    sandbox = node.sandbox("tuned", sysctls={"kernel.shm_rmid_forced": "1", "net.ipv4.tcp_keepalive_time": "77"})
    files = ("/proc/sys/kernel/shm_rmid_forced", "/proc/sys/net/ipv4/tcp_keepalive_time")
    assert node.output(node.container(sandbox, "busybox", "cat", *files)).split() == ["1", "77"]
    assert Path("/proc/sys/kernel/shm_rmid_forced").read_text() == machines
    # No kernel has this setting, so nothing could change if the check were missing.
    error = refusal(lambda: node.sandbox("too-far", sysctls={"vm.no_such_setting": "1"}))
    assert 'sysctl "vm.no_such_setting" is not in a separate kernel namespace' in error.details()
    shared = cri.NamespaceOption(pid=cri.CONTAINER, ipc=cri.NODE)
    error = refusal(lambda: node.sandbox("host-ipc", shared, {"kernel.shm_rmid_forced": machines.strip()}))
    assert "is not allowed in the hosts ipc namespace" in error.details()


def own_users(first: int, pid: Any = cri.CONTAINER) -> cri.NamespaceOption:
    mappings = [cri.IDMapping(host_id=first, length=65536)]
    return cri.NamespaceOption(pid=pid, userns_options=cri.UserNamespace(mode=cri.POD, uids=mappings, gids=mappings))


def _idmapped(source: str, target: str, options: cri.NamespaceOption) -> cri.Mount:
    users = options.userns_options
    return cri.Mount(host_path=source, container_path=target, uidMappings=users.uids, gidMappings=users.gids)


@scenario
def a_pod_has_a_user_namespace_that_owns_its_other_namespaces(node: Node) -> None:
    first = 3 * 65536
    options = own_users(first)
    volume = Path("/var/log/idmapped")
    volume.mkdir(mode=0o700)
    (volume / "theirs").touch()
    os.chown(volume / "theirs", 7, 200)
    sandbox = node.sandbox("users", options, {"kernel.shm_rmid_forced": "1"})
    # A container that never started has no bundle, like every container after a reboot. Its removal harms no other.
    node.runtime.RemoveContainer(cri.RemoveContainerRequest(container_id=node.create(sandbox, "busybox", "true")))
    security = {"capabilities": cri.Capability(add_capabilities=["SYS_ADMIN"]), "masked_paths": ["/proc/keys"]}
    container = node.container(sandbox, "nginx", mounts=[_idmapped(str(volume), "/v", options)], security=security)
    assert b"Welcome to nginx!" in eventually(lambda: _get(f"http://{node.address(sandbox[0])}/"))

    pid = process_of(node, container)
    assert psutil.Process(pid).uids().real == first
    for kind in ("net", "ipc", "uts", "pid", "mnt"):
        assert _owner_of_namespace(f"/proc/{pid}/ns/{kind}") == os.stat(f"/proc/{pid}/ns/user").st_ino, kind

    def shell(script: str) -> list[str]:
        response = node.exec(container, "sh", "-ec", script)
        assert response.exit_code == 0, response.stderr
        return response.stdout.decode().split()

    assert shell("cat /proc/self/uid_map; id -u; id -G") == ["0", str(first), "65536", "0", "0"]
    assert shell("cat /proc/sys/kernel/shm_rmid_forced /proc/sys/net/ipv4/ping_group_range") == ["1", "0", "65535"]
    assert set(shell("touch /a; stat -c %u:%g / /a /etc/passwd /etc/hosts /dev/shm /v")) == {"0:0"}
    assert shell("touch /v/mine; stat -c %u:%g /v/theirs >/dev/stdout") == ["7:200"]
    assert (volume / "mine").stat().st_uid == 0
    assert shell("hostname other; mount -t tmpfs none /mnt; hostname; stat -c %t /proc/keys") == ["other", "1"]
    node.remove(sandbox[0])


def _owner_of_namespace(path: str) -> int:
    """Return the inode of the user namespace that owns a namespace."""
    with open(path) as namespace, open(fcntl.ioctl(namespace, NS_GET_USERNS)) as owner:
        return os.fstat(owner.fileno()).st_ino


@scenario
def a_user_namespace_allows_an_unmasked_proc_and_gives_no_devices(node: Node) -> None:
    options = own_users(4 * 65536, cri.POD)
    script = "tr '\\0' ' ' </proc/1/cmdline; id -u; grep -c ' /proc/' /proc/mounts"
    user = {"run_as_user": cri.Int64Value(value=1000)}
    unmasked = node.container(node.sandbox("unmasked", options), "busybox", "sh", "-c", script, security=user)
    assert node.output(unmasked).split() == ["/pause", "1000", "0"]
    sandbox = node.sandbox("privileged-users", options)
    owned = ("find", "/dev", "-type", "b,c", "-user", "0", "!", "-path", "/dev/pts/*")
    assert node.output(node.container(sandbox, "busybox", *owned, security={"privileged": True})) == ""


@scenario
def what_a_user_namespace_cannot_have_is_refused_with_the_cause(node: Node) -> None:
    too_high = own_users(2**32 - 65536)
    assert "does not have the uids" in refusal(lambda: node.sandbox("too-high", too_high)).details()
    for mode in ("CONTAINER", "TARGET", "NODE"):
        wrong = own_users(5 * 65536)
        wrong.userns_options.mode = cri.NamespaceMode.Value(mode)
        assert f'"{mode}"' in refusal(functools.partial(node.sandbox, "wrong-mode", wrong)).details()
    options = own_users(5 * 65536)
    sandbox = node.sandbox("refused-users", options)
    user = {"run_as_user": cri.Int64Value(value=70000)}
    assert "idsPerPod" in refusal(lambda: node.create(sandbox, "busybox", "true", security=user)).details()
    mounts = [_idmapped("/proc/sys", "/v", options)]
    error = refusal(lambda: node.container(sandbox, "busybox", "true", mounts=mounts))
    assert 'error mounting "/proc/sys"' in error.details()
    assert "supports idmap mounts" in error.details()


@scenario
def a_missing_host_path_in_a_system_directory_is_shared_by_the_pods(node: Node) -> None:
    mounts = [cri.Mount(container_path="/modules", host_path="/lib/no-such/modules")]
    assert node.run("writes", "sh", "-c", "echo kept >/modules/a", mounts=mounts) == ""
    assert node.run("reads", "cat", "/modules/a", mounts=mounts) == "kept"
    assert not Path("/lib/no-such").exists()


@scenario
def an_image_is_a_read_only_volume(node: Node) -> None:
    def mount(sub_path: str, image: str = "nginx") -> list[cri.Mount]:
        return [
            cri.Mount(container_path="/v", image=cri.ImageSpec(image=image), image_sub_path=sub_path, readonly=True)
        ]

    seen = node.run("mounts", "sh", "-c", "ls /v; touch /v/a 2>&1", mounts=mount("usr/share/nginx/html"))
    assert "index.html" in seen
    assert "Read-only file system" in seen
    sandbox = node.sandbox("refused")
    for mounts, words in (
        (mount("nowhere"), "no such file or directory"),
        (mount("etc/passwd"), "only directory subpath is supported"),
        (mount("", "never-pulled"), 'failed to resolve image "never-pulled"'),
    ):
        error = refusal(functools.partial(node.create, sandbox, "busybox", "true", mounts=mounts))
        assert "ImageVolumeMountFailed" in error.details()
        assert words in error.details()


@scenario
def a_program_that_the_kernel_refuses_has_started_and_exited(node: Node) -> None:
    """Users meet this with an image for another architecture, or a script without its interpreter."""
    program = _volume().host_path + "/garbage"
    Path(program).write_bytes(b"garbage")
    os.chmod(program, 0o755)
    container = node.container(node.sandbox("garbage"), "busybox", "/stop/garbage", mounts=[_volume()])
    assert node.output(container) == "exec /stop/garbage: exec format error"
    assert (node.status(container).exit_code, node.status(container).reason) == (255, "Error")
    idle = node.container(node.sandbox("garbage-exec"), "busybox", "sleep", "1000", mounts=[_volume()])
    done = node.exec(idle, "/stop/garbage")
    assert (done.exit_code, done.stderr) == (255, b"exec /stop/garbage: exec format error\n")


@scenario
def dev_environment_and_capabilities_are_as_under_containerd(node: Node) -> None:
    script = "echo $HOME; stat -fc %T /dev/mqueue; awk '/CapBnd/ {print $2}' /proc/self/status"
    chosen = cri.Capability(add_capabilities=["ALL", "CHOWN", "CAP_KILL", "FLY"], drop_capabilities=["ALL"])
    empty_home = [cri.KeyValue(key="HOME", value=b"")]
    seen = node.run("details", "sh", "-c", script, envs=empty_home, security={"capabilities": chosen})
    assert seen.split() == ["/root", "mqueue", f"{1:016x}"]
    assert node.run("privileged", "touch", "/dev/only-mine", security={"privileged": True}) == ""
    assert not Path("/dev/only-mine").exists()


@scenario
def without_a_device_cgroup_only_a_privileged_container_creates_devices(node: Node) -> None:
    script = "mknod /dev/mine c 1 5 2>/dev/null && echo created || echo refused"
    assert node.run("ordinary-mknod", "sh", "-c", script) == "refused"
    assert node.run("privileged-mknod", "sh", "-c", script, security={"privileged": True}) == "created"


@scenario
def a_sandbox_whose_pause_dies_is_not_ready(node: Node) -> None:
    sandbox = node.sandbox("paused")
    sandbox_id = sandbox[0]
    created = node.create(sandbox, "busybox", "true")
    info = node.runtime.PodSandboxStatus(cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox_id, verbose=True)).info[
        "info"
    ]
    assert Path(f"/proc/{json.loads(info)['pid']}/cmdline").read_bytes() == b"/pause\0"
    os.kill(json.loads(info)["pid"], signal.SIGKILL)
    ready = cri.PodSandboxFilter(id=sandbox_id, state=cri.PodSandboxStateValue(state=cri.SANDBOX_READY))
    eventually(lambda: not node.runtime.ListPodSandbox(cri.ListPodSandboxRequest(filter=ready)).items)
    error = refusal(lambda: node.runtime.StartContainer(cri.StartContainerRequest(container_id=created)))
    assert error.details() == f'sandbox container "{sandbox_id}" is not running'


@scenario
def events_tell_every_change(node: Node) -> None:
    stream = node.runtime.GetContainerEvents(cri.GetEventsRequest(), timeout=DEADLINE_S)
    events: queue.SimpleQueue[cri.ContainerEventResponse] = queue.SimpleQueue()

    def follow() -> None:
        with contextlib.suppress(grpc.RpcError):  # cancelled
            for event in stream:
                events.put(event)

    threading.Thread(target=follow, daemon=True).start()
    sandbox, made = node.sandbox("watched"), 0

    def heard() -> bool:  # the stream is open once its first event has come
        nonlocal made
        made += 1
        node.sandbox(f"watched{made}")
        return not events.empty()

    eventually(heard)
    container = node.container(sandbox, "busybox", "true")
    kinds = []
    while True:
        event = events.get(timeout=DEADLINE_S)
        if event.container_id == container:
            kinds.append(event.container_event_type)
            if event.container_event_type == cri.CONTAINER_STOPPED_EVENT:
                assert event.containers_statuses[0].state == cri.CONTAINER_EXITED
                break
    stream.cancel()
    assert kinds == [cri.CONTAINER_CREATED_EVENT, cri.CONTAINER_STARTED_EVENT, cri.CONTAINER_STOPPED_EVENT]


@scenario
def crictl_shows_and_runs(node: Node) -> None:
    sandbox = node.sandbox("shown")
    container = node.container(sandbox, "busybox", "sh", "-c", "echo logged; while :; do sleep 1; done")

    def crictl(*words: str) -> str:
        code, printed = typed(shlex.join(["crictl", *words]))
        assert code == 0, printed
        return printed

    (line,) = [x for x in crictl("ps").splitlines() if container[:13] in x]
    assert [word for word in line.split() if word in ("Running", "main", "unknown")] == [
        "Running",
        "main",
        "unknown",
        "unknown",
    ]
    assert "docker.io/library/busybox" in crictl("images")
    assert crictl("exec", container[:13], "sh", "-c", "echo $HOSTNAME") == "shown\n"
    assert eventually(lambda: crictl("logs", container[:13])) == "logged\n"
    assert json.loads(crictl("inspect", container[:13]))["info"]["pid"] == process_of(node, container)
    assert crictl("ps", "-aq", "--name", "^ma.n$", "-pod", sandbox[0][:13]) == f"{container}\n"
    assert crictl("inspect", "-o=go-template", "--template={{.status.state}}", container) == "CONTAINER_RUNNING\n"
    crictl("stopp", sandbox[0][:13])
    assert "NotReady" in next(x for x in crictl("pods").splitlines() if sandbox[0][:13] in x)


@scenario
def removal_leaves_nothing(node: Node) -> None:
    for item in node.runtime.ListPodSandbox(cri.ListPodSandboxRequest()).items:
        node.remove(item.id)
    assert not node.runtime.ListContainers(cri.ListContainersRequest()).containers
    assert not list(Path("/run/netns").iterdir())
    assert [p.name for p in Path("/var/lib/cni/networks/kubette").iterdir()] == ["last_reserved_ip.0"]
    assert not list(Path("/run/containerd/io.containerd.runtime.v2.task/k8s.io").iterdir())
    assert not list(Path("/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots").iterdir())
    assert not [name for _, name in socket.if_nameindex() if name.startswith("veth")]
    assert "cri-" not in Path("/proc/mounts").read_text()


@scenario
def crictl_removes_all_that_is_not_in_use(node: Node) -> None:
    running = node.container(node.sandbox("stays"), "busybox", "sleep", "1000")
    node.run("ends", "true")
    assert "is running, please stop it first" in typed("crictl rm -a")[1]
    assert [c.id for c in node.runtime.ListContainers(cri.ListContainersRequest()).containers] == [running]
    deleted = typed("crictl rmi --prune")[1]
    assert "Deleted: docker.io/library/nginx:latest" in deleted
    assert "busybox" not in deleted
    assert typed("crictl rmp -a")[0] == 1
    assert typed("crictl rmp -fa")[1].count("Removed sandbox") == 2
    assert not node.runtime.ListPodSandbox(cri.ListPodSandboxRequest()).items
    assert json.loads(typed("crictl version -o json")[1].partition("\n")[2])["runtimeApiVersion"] == "v1"


def main(results: Path) -> None:
    outcome: dict[str, str] = {}
    try:
        node = Node()
        for name, function in SCENARIOS.items():
            try:
                function(node)
                outcome[name] = ""
            except BaseException:
                outcome[name] = traceback.format_exc()
        node.process.terminate()
        node.process.wait()
    except BaseException:
        outcome["start"] = traceback.format_exc()
    results.write_text(json.dumps(outcome))
