"""More scenarios for the machine of test_runtime.py: crictl and ctr, real images, devices and network plugins.

They follow those of `runtime_scenarios`, which leave no pods behind. `python -m` on this module runs them all.
"""

import concurrent.futures
import contextlib
import errno
import functools
import json
import os
import socket
import subprocess
import sys
import tarfile
import termios
import threading
from pathlib import Path

import component.runtime.runtime_isolation_scenarios  # noqa: F401 (It adds its scenarios.)
from component.runtime.runtime_scenarios import DEADLINE_S, SCENARIOS, main, own_users, refusal, scenario, typed
from harness.images import oci_images
from harness.images.oci_images import directory, file, hardlink, layer, symlink
from harness.processes import shell_transcripts
from harness.processes.eventually import eventually
from kubette.cri import api_pb2 as cri
from kubette.kernel import syscalls
from kubette.oci import store_protocol
from kubette.runtime.config import Settings
from kubette.runtime.crictl import program as crictl

NAMES = SCENARIOS.keys()
_IMAGE_SERVER = """
import pathlib, socket, sys
from kubette.machines import layout
from kubette.machines.supervision import image_server
cluster = layout.Layout(pathlib.Path("/var/lib/kubette/cluster"))
pathlib.Path(sys.argv[1]).symlink_to(cluster.image_store)
listener = socket.socket(fileno=0)
while True:
    image_server.answer(listener.accept()[0], cluster, None, {})
"""
_PLUGIN = """#!/bin/sh
echo "$CNI_COMMAND ${0##*/} $(cat)" >>/run/cni-calls
test ! -e /run/cni-fails || { echo '{"msg": "broken"}'; exit 1; }
echo '{"ips": [{"address": "10.244.9.9/24"}]}'
"""


def check(transcript):
    shell_transcripts.check(typed, transcript)


def _write_configs(name, script, **more):
    pod = {"metadata": {"name": name, "namespace": "demo", "uid": "u"}, "labels": {"app": name}}
    container = {"metadata": {"name": "main", "attempt": 1}, "image": {"image": "busybox"}, "log_path": "1.log"}
    container["linux"] = {"security_context": {"namespace_options": {"pid": cri.CONTAINER}}}
    Path("/run/pod.json").write_text(json.dumps(pod | {"log_directory": f"/var/log/pods/{name}"}))
    Path("/run/main.json").write_text(json.dumps(container | {"command": ["sh", "-c", script], **more}))


@scenario
def crictl_takes_a_container_through_its_life(node):
    _write_configs("life", "exec sleep 1000", labels={"tier": "back"})
    pod = typed("crictl runp /run/pod.json")[1].strip()
    one = typed(f"crictl create {pod} /run/main.json /run/pod.json")[1].strip()
    check(f"""
        $ crictl create {pod} /run/main.json /run/pod.json
        FATA… failed to reserve container name "main_life_demo_u_1": … is reserved for "{one}"
        [exit 1]
        $ crictl runp /run/pod.json
        FATA… is reserved for "{pod}"
        [exit 1]
        $ crictl exec {one} true
        execing command in container {one}: … container is in CONTAINER_CREATED state
        [exit 1]
        $ crictl ps -q
        $ crictl start {one} {one}
        {one}
        FATA[0000] starting the container "{one}": … container is in CONTAINER_RUNNING state
        [exit 1]
        $ crictl ps -r --image busybox
        CONTAINER IMAGE CREATED STATE NAME ATTEMPT POD ID POD NAMESPACE
        {one[:13]} docker.io/library/busybox:latest … ago Running main 1 {pod[:13]} unknown unknown
        $ crictl ps -q --image nginx
        $ crictl ps -v --last 1
        ID: {one}
        PodID: {pod}
        …
        Labels:
        tier -> back

        $ crictl pods --no-trunc --state ready
        POD ID CREATED STATE NAME NAMESPACE ATTEMPT RUNTIME
        {pod} … ago Ready life demo 0 (default)
        $ crictl inspectp -q -o table
        ID: {pod}
        Name: life
        UID: u
        Namespace: demo
        Attempt: 0
        Status: SANDBOX_READY
        Created: … +0000 UTC
        IP Addresses: {node.address(pod)}
        Labels:
        app -> life
        $ crictl inspectp -o go-template --template '{{{{.info.processStatus}}}} {{{{.info.netNsClosed}}}}' {pod}
        running false
        $ crictl stats -s 0
        CONTAINER NAME CPU % MEM DISK INODES SWAP
        {one[:13]} main ….… …B …B … …B
        $ crictl statsp -s 0
        POD POD ID CPU % MEM
        life {pod[:13]} ….… …B
        $ crictl metricsp -o yaml
        podMetrics:
        - containerMetrics:
        - containerId: {one}
        …
        $ crictl exec --label tier=back sh -c 'exit 3'
        {one}:
        execing command in container {one}: command terminated with exit code 3
        [exit 1]
        $ crictl exec -s {one} false
        execing command in container {one} synchronously: command 'false' exited with 1:
        [exit 1]
        $ crictl exec -s -e -q -x {one} false
        $ crictl exec -ti {one} true
        execing command in container {one}: input is not a terminal
        [exit 1]
        $ crictl exec -t {one} true
        execing command in container {one}: tty=true must be specified with interactive=true
        [exit 1]
        $ crictl attach -ti {one}
        FATA[0000] attaching running container failed: input is not a terminal
        [exit 1]
        $ crictl exec {one} gone
        execing command in container {one}: Internal error occurred: error executing … not found in $PATH…
        [exit 1]
        $ crictl update --cpu-share 512 {one}
        {one}
        $ crictl update --cpuset-cpus {min(os.sched_getaffinity(0))} {one}
        {one}
        $ crictl exec -s {one} sh -c 'nproc; grep -c "Cpus_allowed_list:.[0-9]*$" /proc/1/status'
        1
        1


        $ crictl inspect -o go-template --template {{{{.status.resources.linux.cpuShares}}}}
        512
        $ ctr -n k8s.io tasks ls -q
        {min(pod, one)}
        {max(pod, one)}
        $ ctr containers ls
        CONTAINER IMAGE RUNTIME
        $ ctr -n k8s.io c info {one}
        …
        "io.cri-containerd.kind": "container",
        "tier": "back"
        }},
        "Image": "docker.io/library/busybox:latest",
        …
        $ crictl stop -a
        {one}
        $ crictl inspect -o table {one}
        …
        State: CONTAINER_EXITED
        Created: … ago
        Started: … ago
        Finished: … ago
        Exit Code: 137
        …
        $ ctr -n k8s.io tasks kill {one}
        ctr: no running task found: task {one} not found
        [exit 1]
        $ ctr -n k8s.io tasks ls
        TASK PID STATUS
        {pod} … RUNNING
        $ crictl rm {one}
        {one}
        $ crictl stopp {pod}
        Stopped sandbox {pod}
        $ crictl create {pod} /run/main.json /run/pod.json
        FATA… sandbox container is not running
        [exit 1]
        $ crictl rmp {pod}
        Removed sandbox {pod}
    """)
    assert os.listdir("/var/log/pods/life") == []


@contextlib.contextmanager
def _terminal_as_output(rows, columns):
    before = os.dup(1)
    ends = os.openpty()
    termios.tcsetwinsize(ends[1], (rows, columns))
    os.dup2(ends[1], 1)
    try:
        yield ends
    finally:
        os.dup2(before, 1)
        for fd in (before, *ends):
            os.close(fd)


@scenario
def crictl_attaches_and_reads_logs(node):
    _write_configs("talk", "tr a-z A-Z", stdin=True, stdin_once=True)
    one = typed("crictl run /run/main.json /run/pod.json")[1].strip()
    logs = Path("/var/log/pods/talk")
    (logs / "1.log").rename(logs / "0.log")
    (logs / "0.log").write_text(
        "2020-01-01T00:00:01Z stdout P be\n2020-01-01T00:00:01Z stdout F gun\n2020-01-01T00:00:02Z stderr F oops\ntorn"
    )
    assert typed(f"crictl logs --reopen {one}") == (0, "INFO[0000] Container logs reopened\n")
    assert typed(f"crictl exec -i {one} wc -c", "a" * 200_000) == (0, "200000\n")
    with _terminal_as_output(rows=11, columns=22) as (keyboard, terminal):
        script = 'until [ "$(stty size)" = "11 22" ]; do sleep 0.01; done; echo $TERM'
        line = f"crictl exec -it {one} timeout --foreground 60 sh -c '{script}'"
        assert typed(line, terminal=terminal) == (0, "xterm\r\n")
        # Ctrl-P and Ctrl-Q detach. crictl discards what was typed before it began, so they are typed until it ends.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            session = pool.submit(typed, f"crictl exec -it {one} sleep 1000", terminal=terminal)
            eventually(lambda: os.write(keyboard, b"\x10\x11") and session.done())
        assert session.result() == (0, "")
    assert typed(f"crictl attach -i {one}", "hello\n") == (0, "HELLO\n")
    assert node.output(one) == "HELLO"
    check(f"""
        $ crictl logs -pt --stream stdout {one}
        2020-01-01T00:00:01Z begun
        $ crictl logs -p --since 2020-01-01T00:00:02Z {one}
        oops
        $ crictl logs -pf --since 1577836803 {one}
    """)
    _write_configs("terminal", "test -c /dev/console && echo mine >/dev/tty", tty=True)
    assert node.output(typed("crictl run /run/main.json /run/pod.json")[1].strip()) == "mine"
    typed("crictl rmp -fa")


@scenario
def a_wrong_command_line_says_what_is_wrong(node):
    Path("/run/empty.json").write_text("{}")
    Path("/run/list.json").write_text("[1]")
    mistakes = {
        **{f"crictl {command}": "ID cannot be empty" for command in ("logs", "start", "attach")},
        "crictl start zz": 'could not find container "zz": not found',
        "crictl stop": "you must specify at least one CONTAINER-ID or use --all",
        "crictl stop -a zz": "cannot specify CONTAINER-ID(s) when using --all",
        "crictl pull --creds :b busybox": "username can't be empty",
        "crictl pull -u me busybox": "input is not a terminal",
        "crictl events --template x": 'template can\'t be used with "json" format',
        "crictl ps --name": "flag needs an argument: -name",
        "crictl info -o go-template --template {{": "failed to template data: …",
        "crictl info -o go-template --template {{.gone}}": 'map has no entry for key "gone"',
        "crictl ps -o go-template": 'unsupported output format "go-template"',
        "crictl pull": "image name cannot be empty",
        "crictl pull --creds a:b --auth c busybox": "both `--creds` and `--auth` are specified",
        "crictl pull UPPER": "code = InvalidArgument desc = failed to parse image reference …",
        "crictl rmi gone": "no such image gone",
        "crictl inspecti gone": 'no such image "gone" present',
        "crictl images -f since=gone": 'no such image "gone"',
        "crictl images -f colour=red": "unknown filter flag: colour=red",
        "crictl ps --state asleep": "--state should be one of …",
        "crictl ps --label a": "incorrectly specified label: a",
        "crictl ps -o poem": 'unsupported output format "poem"',
        "crictl logs --stream stdin a": 'invalid stream "stdin"…',
        "crictl logs --stream stdout --tail 1 a": "--tail and --stream are mutually exclusive",
        "crictl exec --transport post a b": "unknown transport: post",
        "crictl exec --tls-ca f a b": "the --tls flags are not supported…",
        "crictl run --no-pull --with-pull a b": "no-pull and with-pull are both set",
        "crictl runp jsonschema": "jsonschema is not supported…",
        "crictl runp /run/empty.json": "name or namespace is not in metadata",
        "crictl run /run/empty.json a": "name is not in metadata",
        "crictl runp /run/list.json": "the file does not hold an object",
        "crictl -c /run/list.json ps": "does not hold a mapping",
        "crictl -c /run/gone ps": "load config file: …",
        "crictl config": "use --get, --set or --list",
        "crictl config --set debug": "incorrectly specified option: debug",
        "crictl config --set timeout=soon": "parse timeout value 'soon'…",
        "crictl config --get colour": "no configuration option named colour",
        "crictl completion csh": "only bash, zsh or fish are supported",
        "crictl checkpoint a": "containers cannot be checkpointed",
        "crictl -r /run/gone ps": "validate CRI v1 runtime API …dial unix /run/gone: connect: no such file…",
        "crictl -i /run/gone images": "validate CRI v1 image API …code = Unavailable …",
        "ctr -a /run/gone ns ls": 'failed to dial "/run/gone"…',
        "ctr run a": 'has no command "run a"…',
        "ctr c ls a": "has no filters; use grep instead",
        "ctr c info": "container id must be provided",
        "ctr c info a": 'container "a" in namespace "default": not found',
        "ctr i pull": "please provide an image reference to pull",
        "ctr i pull a": "so use ctr -n k8s.io",
        "ctr i import": "please provide an archive to import",
        "ctr i import a": "so use ctr -n k8s.io",
        "ctr i tag a": "please provide an image reference to tag to",
        "ctr i tag a b": 'image "a": not found',
        "ctr -n k8s.io i pull nginx": "such as docker.io/library/nginx:latest",
        "ctr -n k8s.io i import --snapshotter zfs a": "has only overlayfs",
        "ctr -n k8s.io i import --platform linux/vax a": 'cannot import images for "linux/vax"…',
    }
    check("".join(f"$ {line}\n…{message}\n[exit 1]\n" for line, message in mistakes.items()))


@scenario
def crictl_and_ctr_show_the_runtime_and_its_images(node):
    check("""
        $ ctr -n k8s.io images pull docker.io/library/alpine:latest
        docker.io/library/alpine:latest saved
        application/vnd.oci.image.manifest.v1+json sha256:…
        Pulling from OCI Registry (docker.io/library/alpine:latest) elapsed: …
        $ crictl images --digests --pinned alpine
        WARN… would show all images…
        IMAGE TAG DIGEST IMAGE ID SIZE PINNED
        docker.io/library/alpine latest … … …B false
        $ crictl images -f since=busybox -f dangling=false
        IMAGE TAG IMAGE ID SIZE
        docker.io/library/alpine latest …
        $ crictl images -f before=alpine -f reference=library
        IMAGE TAG IMAGE ID SIZE
        docker.io/library/busybox latest …
        $ crictl images -q alpine:latest
        WARN… would show all images…
        sha256:…
        $ crictl inspecti -o table alpine
        ID: sha256:…
        Tag: docker.io/library/alpine:latest
        Digest: docker.io/library/alpine@sha256:…
        Size: …MB
        Info: map[…]
        $ crictl rmi alpine
        Deleted: docker.io/library/alpine:latest
        $ crictl images -q alpine
        WARN… would show all images…
        $ crictl imagefsinfo -o table
        Container Filesystem
        …
        Mountpoint: /var/lib/…
        $ crictl info -o go-template --template '{{.config.podCIDR}} {{.features.supplementalGroupsPolicy}}'
        10.244.7.0/24 true
        $ crictl -c /run/crictl.yaml config debug true
        WARN… refuses a --config file that does not exist
        INFO… setting key "debug" to value "true"
        $ crictl -c /run/crictl.yaml config --get debug
        true
        $ crictl -c /run/crictl.yaml config --list
        KEY VALUE
        …
        debug true
        pull-image-on-create false
        disable-pull-on-run false
        $ crictl -c /run/crictl.yaml runtime-config
        DEBU[0000] RuntimeConfigRequest:
        DEBU[0000] RuntimeConfigResponse: …
        cgroup driver: SYSTEMD
        $ crictl --help
        …
        GLOBAL OPTIONS:
        …
        $ crictl -v
        crictl version v…
        $ crictl help img
        NAME:
        crictl images - …
        …
        $ crictl completion
        complete -o default -W "attach …" crictl
        $ ctr -v
        ctr (kubette) v…
        $ ctr images --help
        USAGE:
        …
    """)


@contextlib.contextmanager
def _image_server():
    Path(store_protocol.SOCKET).parent.mkdir(exist_ok=True)
    with socket.create_server(store_protocol.SOCKET, family=socket.AF_UNIX) as listener:
        with subprocess.Popen([sys.executable, "-c", _IMAGE_SERVER, store_protocol.STORE], stdin=listener) as server:
            try:
                yield
            finally:
                server.kill()
                os.unlink(store_protocol.SOCKET)


def _output_without_overlays(node, container):
    """Start a created container with its layers on the machine's /var/lib, an overlay that cannot be an upper layer."""
    with contextlib.ExitStack() as mounts:
        for number, target in enumerate((Settings().layer(container), Settings().task(container) / "layer")):
            os.makedirs(f"/var/lib/{container}/{number}")
            target.mkdir(parents=True)
            syscalls.bind(f"/var/lib/{container}/{number}", str(target))
            mounts.callback(syscalls.umount, target)
        node.runtime.StartContainer(cri.StartContainerRequest(container_id=container))
        return node.output(container)


def _write_image(path, name):
    lower = layer(
        file("etc/passwd", "app:x:7:8::/home/app:/bin/sh\n"),
        *(file(f"app/{name}", "old") for name in ("deleted", "replaced", "opaque/old")),
        directory("data", 0o700, owner=7),
        file("data/seed", "seed"),
        symlink("proc", "/app"),
    )
    upper = layer(
        file("app/.wh.deleted"),
        file("app/opaque/.wh..wh..opq"),
        file("app/replaced", "new", 0o640, owner=7),
        hardlink("app/twin", "app/replaced"),
        symlink("app/link", "replaced"),
    )
    script = "echo $A $HOME $(id -g) * opaque/* $(cat link /data/seed); stat -c %a:%u:%h twin; touch /data/x"
    settings = {"Env": ["A=b"], "User": "app", "WorkingDir": "/app", "Volumes": {"/data": {}}}
    layout = oci_images.Layout(Path("/run/layout"))
    layout.add(name, [lower, upper], Entrypoint=["/bin/sh", "-c"], Cmd=[script], **settings)
    with tarfile.open(path, "w") as archive:
        archive.add(layout.path, ".")


@scenario
def an_imported_image_runs_alike_as_an_overlay_and_as_a_copy(node):
    name = "images.test/app:1"
    _write_image("/run/app.tar", name)
    programs = filter(os.path.exists, ("/usr", "/bin", "/lib", "/lib64"))
    mounts = [cri.Mount(container_path=path, host_path=path, readonly=True) for path in programs]
    settings = {"mounts": mounts, "security": {"readonly_rootfs": True}}
    expected = "b /home/app 8 link opaque replaced twin opaque/* newseed\n640:7:2"
    report = Settings().root / store_protocol.NO_OVERLAY
    with _image_server():
        check(f"$ ctr -n k8s.io images import /run/app.tar\n{name} saved\n… sha256:…\nImporting elapsed: …\n")
        assert _output_without_overlays(node, node.create(node.sandbox("copy"), name, **settings)) == expected
        assert report.read_text().startswith("mount overlay: ")
        container = node.container(node.sandbox("overlay"), name, **settings)
        assert node.output(container) == expected
        assert not report.exists()
        with_users = node.container(node.sandbox("mapped", own_users(6 * 65536)), name, **settings)
        assert node.output(with_users) == expected
        assert node.status(container).image_id in (Settings().root / store_protocol.IN_USE).read_text()
        volume = cri.Mount(container_path="/v", image=cri.ImageSpec(image=name), image_sub_path="data", readonly=True)
        assert node.run("volume", "cat", "/v/seed", mounts=[volume]) == "seed"
        typed("crictl rmp -fa")
        assert (Settings().root / store_protocol.IN_USE).read_text() == ""
        check(f"""
            $ ctr -n k8s.io images tag {name} {name}
            ctr: image "{name}": already exists
            [exit 1]
            $ ctr -n k8s.io images tag {name} images.test/app:2
            images.test/app:2
            $ ctr -n k8s.io images rm gone {name}
            WARN[0000] gone: image not found
            {name}
            $ crictl images -v images.test/app
            WARN… would show all images…
            ID: sha256:…
            RepoTags: images.test/app:2
            Size: …
            Username: app

            $ ctr -n k8s.io images rm images.test/app:2
            images.test/app:2
            $ crictl images -q images.test/app
            WARN… would show all images…
            $ crictl images -q -f dangling=true
        """)


@scenario
def without_overlays_a_volume_still_finds_its_place_in_usr(node):
    mounts = [cri.Mount(container_path="/usr/local/new/id", host_path="/etc/machine-id")]
    script = "cat /usr/local/new/id; test -w /.system/usr/bin || echo read-only"
    container = node.create(node.sandbox("skeleton"), "busybox", "sh", "-c", script, mounts=mounts)
    assert _output_without_overlays(node, container) == "scenarios\nread-only"


@scenario
def statistics_count_what_belongs_to_a_pod_and_a_debugger_joins_its_target(node):
    sandbox = node.sandbox("counted", labels={"app": "counted"})
    script = "head -c 1000000 /dev/zero >/file; (sleep 1000 &); echo ready; exec sleep 1001"
    container = node.container(sandbox, "busybox", "sh", "-c", script)
    eventually(Path(node.status(container).log_path).read_text)
    request = cri.ListPodSandboxStatsRequest(filter={"label_selector": {"app": "counted"}})
    (pod,) = eventually(
        lambda: node.runtime.ListPodSandboxStats(request).stats,
        lambda found: found[0].linux.process.process_count.value == 3,
    )
    (own,) = pod.linux.containers
    assert 0 < own.memory.rss_bytes.value < own.memory.usage_bytes.value < pod.linux.memory.usage_bytes.value
    assert own.writable_layer.used_bytes.value >= 1_000_000
    assert own.writable_layer.inodes_used.value > 0
    assert pod.linux.network.default_interface.name == "eth0"
    running = {"state": {"state": cri.CONTAINER_RUNNING}}
    for wanted in ({"id": container[:13]}, {"pod_sandbox_id": sandbox[0]}, running):
        listed = node.runtime.ListContainers(cri.ListContainersRequest(filter=wanted)).containers
        assert [one.id for one in listed] == [container]
    for wrong in ({"tty": True, "stderr": True}, {}):
        call = node.runtime.Exec.future(cri.ExecRequest(container_id=container, cmd=["true"], **wrong))
        assert call.exception().code().name == "INVALID_ARGUMENT"
    debugger = node.sandbox("debugger")
    options = debugger[1].linux.security_context.namespace_options
    options.MergeFrom(cri.NamespaceOption(pid=cri.TARGET, target_id="gone"))
    assert "invalid target container" in refusal(lambda: node.create(debugger, "busybox", "true")).details()
    options.target_id = container
    assert node.output(node.container(debugger, "busybox", "cat", "/proc/1/comm")) == "sleep"


@scenario
def a_cdi_device_brings_its_nodes_mounts_groups_and_hooks(node):
    def hook(point, script='echo $0 $(grep -o \'"status": "[a-z]*\' | cut -c12-) >>/run/gpu/log'):
        return {
            "hookName": point,
            "path": "/bin/sh",
            "args": ["sh", "-c", script, point],
            "env": ["PATH=/usr/bin:/bin"],
        }

    states = dict.fromkeys(("prestart", "createRuntime", "createContainer"), "creating")
    states |= {"startContainer": "created", "poststart": "running", "poststop": "stopped"}
    made = {"path": "/dev/gpu/1", "type": "c", "major": 1, "minor": 7, "fileMode": 0o640}
    good = {
        "deviceNodes": [{"path": "/dev/gpu/0", "hostPath": "/dev/zero"}, made],
        "mounts": [{"hostPath": "/run/gpu", "containerPath": "/run/gpu"}],
        "additionalGids": [44],
        "hooks": list(map(hook, states)),
    }
    bad = {"hooks": [hook("prestart", "echo no >&2; exit 3")]}
    devices = [{"name": "good", "containerEdits": good}, {"name": "bad", "containerEdits": bad}]
    os.mkdir("/run/gpu")
    os.mkdir("/run/cdi")
    Path("/run/cdi/a.json").write_text(json.dumps({"kind": "a.test/gpu", "devices": devices}))
    seen = node.run("gpu", "sh", "-c", "id -G; stat -c %t:%T:%a /dev/gpu/*", CDI_devices=[{"name": "a.test/gpu=good"}])
    assert "44" in seen.split()
    assert seen.split()[-2:] == ["1:5:666", "1:7:640"]
    log = eventually(Path("/run/gpu/log").read_text, lambda text: "poststop" in text)
    assert log.splitlines() == [f"{point} {state}" for point, state in states.items()]
    error = refusal(lambda: node.run("bad-gpu", "true", CDI_devices=[{"name": "a.test/gpu=bad"}]))
    assert "error running prestart hook #0: exit status 3, stdout: , stderr: no" in error.details()


@scenario
def a_container_that_cannot_run_says_why(node):
    sandbox = node.sandbox("hopeless")
    image = {"container_path": "/v", "image": {"image": "busybox"}}
    for settings, message in (
        ({"devices": [{"host_path": "/dev/gone", "permissions": "r"}]}, "no such file or directory"),
        ({"devices": [{"host_path": "/etc/passwd", "permissions": "r"}]}, "not a device node"),
        ({"devices": [{"host_path": "/dev/zero", "permissions": "x"}]}, "are not made of r, w and m"),
        ({"mounts": [image]}, "readonly must be true"),
        ({"mounts": [image | {"host_path": "/run"}]}, "hostpath must be empty"),
        ({"mounts": [{"container_path": "/v", "host_path": "/etc/passwd/a"}]}, 'failed to mkdir "/etc/passwd/a"'),
    ):
        assert message in refusal(functools.partial(node.create, sandbox, "busybox", "true", **settings)).details()
    assert refusal(lambda: node.create(sandbox, "never-pulled")).code().name == "NOT_FOUND"
    container = node.container(sandbox, "busybox", "sleep", "1000")
    assert "is a directory" in refusal(lambda: node.exec(container, "/etc")).details()
    assert "permission denied" in refusal(lambda: node.exec(container, "/etc/passwd")).details()


def _check_port_forward(pod, listener):
    for _ in range(3):
        listener.accept()[0].close()
    listener.settimeout(DEADLINE_S)
    words = [f"--timeout={DEADLINE_S}s", "port-forward", pod, "9080:80", "9081:81"]
    threading.Thread(target=crictl.main, args=(words,), daemon=True).start()
    with eventually(lambda: socket.create_connection(("127.0.0.1", 9081), DEADLINE_S)) as client:
        assert client.recv(1) == b""
    with socket.create_connection(("127.0.0.1", 9080), DEADLINE_S) as client, listener.accept()[0] as server:
        server.settimeout(DEADLINE_S)
        client.sendall(b"a")
        server.sendall(b"b")
        assert (server.recv(9), client.recv(9)) == (b"a", b"b")
        client.close()
        assert server.recv(1) == b""


@scenario
def a_host_port_and_a_port_forward_lead_to_their_pod_until_that_is_removed(node):
    ports = [
        {"host_port": 8080, "container_port": 80},
        {"host_port": 8081, "container_port": 80, "host_ip": "127.0.0.1"},
    ]
    pod, _ = node.sandbox("published", port_mappings=ports)
    status = node.runtime.PodSandboxStatus(cri.PodSandboxStatusRequest(pod_sandbox_id=pod, verbose=True))
    with syscalls.in_network_namespace(json.loads(status.info["info"])["netns"]):
        listener = socket.create_server(("", 80))

    def outcomes():
        for address in (("127.0.0.1", 8080), ("10.244.7.1", 8080), ("127.0.0.1", 8081), ("10.244.7.1", 8081)):
            with socket.socket() as client:
                client.settimeout(DEADLINE_S)
                yield client.connect_ex(address)

    with listener:
        assert list(outcomes()) == [0, 0, 0, errno.ECONNREFUSED]
        _check_port_forward(pod, listener)
    node.remove(pod)
    assert set(outcomes()) == {errno.ECONNREFUSED}


@scenario
def the_plugins_of_another_network_are_called_in_order_and_then_in_reverse(node):
    os.mkdir("/run/cni-bin")
    for name in ("one", "two"):
        Path("/run/cni-bin", name).write_text(_PLUGIN)
        Path("/run/cni-bin", name).chmod(0o755)
    network = {"cniVersion": "1.0.0", "name": "mine"}
    plugins = [{"type": "one"}, {"type": "two", "capabilities": {"portMappings": True}}]
    configuration = Path("/etc/cni/net.d/00-mine.conflist")
    configuration.write_text("{")
    assert not node.network_ready()
    configuration.write_text(json.dumps(network | {"plugins": plugins}))
    pod, _ = node.sandbox("plugged", port_mappings=[{"host_port": 81, "container_port": 80}, {"container_port": 90}])
    assert node.address(pod) == "10.244.9.9"
    node.remove(pod)
    result = {"prevResult": {"ips": [{"address": "10.244.9.9/24"}]}}
    ports = {"portMappings": [{"hostPort": 81, "containerPort": 80, "protocol": "tcp", "hostIP": ""}]}
    one = network | plugins[0]
    two = network | plugins[1] | result | {"runtimeConfig": ports}
    calls = [line.split(" ", 2) for line in Path("/run/cni-calls").read_text().splitlines()]
    told = [(command, json.loads(document)) for command, _, document in calls]
    assert told == [("ADD", one), ("ADD", two), ("DEL", two), ("DEL", one | result)]

    stuck, _ = node.sandbox("stuck")
    Path("/run/cni-fails").touch()
    assert 'plugin type="one" failed (add): broken' in refusal(lambda: node.sandbox("unplugged")).details()
    assert 'plugin type="two" failed (delete): broken' in refusal(lambda: node.remove(stuck)).details()
    configuration.unlink()
    node.remove(stuck)
    assert os.listdir(Settings().cri_root / "attachments") == []


@scenario
def a_plugin_that_was_appended_to_the_built_in_network_gets_its_result(node):
    os.unlink("/run/cni-fails")
    os.unlink("/run/cni-calls")
    assert typed("crictl update-runtime-config --pod-cidr 10.244.8.0/24")[0] == 0
    (configuration,) = Path("/etc/cni/net.d").iterdir()
    network = json.loads(configuration.read_text())
    network["plugins"].append({"type": "one"})
    configuration.write_text(json.dumps(network))
    pod, _ = node.sandbox("meshed")
    (given,) = json.loads(Path("/run/cni-calls").read_text().removeprefix("ADD one"))["prevResult"]["ips"]
    assert given == {"address": "10.244.8.2/32", "gateway": "10.244.8.1", "interface": 1}, given
    node.remove(pod)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
