"""The test of `scripts/up --container`, as one user types it: engine_smoke.py docker|podman build|all|booted."""

import contextlib
import os
import pty
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import tools_image
from smoke import WAIT_S_MAX, WORKLOADS, CheckError, eventually, expect, run, the_limits_hold

ENGINE = sys.argv[1]
CHECKOUT = Path.home() / "my projects/kubette"
UP = str(CHECKOUT / "scripts/up")
DOWN = str(CHECKOUT / "scripts/down")
KUBECONFIG = Path.home() / ".kube/config"
OTHER_CONTEXT = "contexts:\n- {name: work, context: {cluster: work, user: work}}\ncurrent-context: work\n"
WEB_PORT = 8080
NODE_PORT = 30080
PYTEST_FILE = """
import os, pathlib

def test_nodes(kubette_cluster, kubectl):
    kubette_cluster(workers=0)
    assert "controlplane" in kubectl("get", "nodes")
    pathlib.Path("tests/proxy").write_text(os.environ["HTTPS_PROXY"])
"""


def errors_of(*command: str, code: int = 1) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != code:
        raise CheckError(f"`{' '.join(command)}` ended with exit code {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stderr


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise CheckError(otherwise)


def fetch(url: str) -> str:
    try:
        with urllib.request.urlopen(url, timeout=30) as response:
            return response.read().decode()
    except OSError as error:
        raise CheckError(f"cannot get {url}: {error}") from None


def expect_page(port: int = WEB_PORT) -> None:
    eventually(lambda: expect("Welcome to nginx", fetch(f"http://127.0.0.1:{port}/")))


def expect_closed(address: str, port: int) -> None:
    with socket.socket() as client:
        require(client.connect_ex((address, port)), f"{address}:{port} answers")


def expect_own(path: Path) -> None:
    strangers = [each for each in (path, *path.rglob("*")) if each.lstat().st_uid != os.getuid()]
    require(not strangers, f"these are not the user's: {strangers}")


def expect_no_containers() -> None:
    left = run(ENGINE, "ps", "--all", "--format={{.Names}}")
    require(not left, f"these containers are left:\n{left}")


def the_image_builds() -> None:
    shutil.rmtree(CHECKOUT, ignore_errors=True)
    shutil.copytree(Path(__file__).with_name("checkout"), CHECKOUT, symlinks=True)
    expect("Kubernetes", run("kubette", "--version"))
    expect_no_containers()


def a_taken_port_is_refused() -> None:
    with socket.create_server(("127.0.0.1", 6443)):
        expect("already in use; choose another with --api-port", errors_of(UP, "--container"))
    nothing_but_the_image_is_left()


def the_cluster_starts_beside_the_users_context() -> None:
    KUBECONFIG.parent.mkdir(exist_ok=True)
    KUBECONFIG.write_text(OTHER_CONTEXT)
    subprocess.run([UP, "--container", "--workers=1", f"--port={WEB_PORT}:{NODE_PORT}"], check=True)
    expect("name: work", KUBECONFIG.read_text())
    expect_own(KUBECONFIG.parent)


def a_kubectl_of_the_host_makes_the_first_steps() -> None:
    kubectl = str(Path.home() / "kubectl")
    run(ENGINE, "cp", "kubette:/opt/kubette-image/venv/bin/kubectl", kubectl)
    expect("node01", run(kubectl, "get", "nodes"))
    run(kubectl, "create", "deployment", "first", "--image=nginx:1.27")
    expect("successfully rolled out", run(kubectl, "rollout", "status", "deployment/first"))


def a_mapped_port_answers_on_loopback_alone() -> None:
    run("kubectl", "create", "service", "nodeport", "first", "--tcp=80", f"--node-port={NODE_PORT}")
    expect_page()
    for port in (6443, WEB_PORT):
        expect_closed("127.0.0.2", port)


def a_node_port_opens_and_closes_without_a_command_of_ours() -> None:
    kubectl = str(Path.home() / "kubectl")
    run(kubectl, "expose", "deployment/first", "--name=more", "--type=NodePort", "--port=80")
    port = int(run(kubectl, "get", "service/more", "--output=jsonpath={.spec.ports[0].nodePort}"))
    expect_page(port)
    run(kubectl, "delete", "service/more")
    eventually(lambda: expect_closed("127.0.0.1", port))
    expect_page(NODE_PORT)


def a_refused_port_gets_a_substitute() -> None:
    expose = ("kubectl", "expose", "deployment/first", "--type=LoadBalancer", "--target-port=80")
    with socket.create_server(("127.0.0.1", 9000)):
        run(*expose, "--name=taken", "--port=9000")
        expect_page(19000)
    expect("use 127.0.0.1:19000", errors_of("kubette", "status", code=0))
    # A rootless engine may not open a low port, just like an engine on macOS.
    run(*expose, "--name=low", "--port=81")
    expect_page(8081 if ENGINE == "podman" and os.getuid() else 81)
    run("kubectl", "delete", "service", "taken", "low")


def kubectls_ports_answer_once_it_announces_them() -> None:
    forward = ["kubectl", "-n", "default", "port-forward", "deployment/first"]
    for command, text in (([*forward, ":80"], "nginx"), (["kubectl", "proxy"], "/healthz")):
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
            assert server.stdout is not None
            try:
                line = server.stdout.readline()
                expect("127.0.0.1:", line)
                port = int(re.findall(r":(\d+)", line)[0])
                expect(text, fetch(f"http://127.0.0.1:{port}/"))
            finally:
                server.terminate()
                server.communicate()
        expect_closed("127.0.0.1", port)
    with socket.create_server(("127.0.0.1", 9001)):
        expect("already in use", errors_of(*forward, "9001:80"))


def the_checker_finds_nothing_wrong() -> None:
    run("kubette", "check", "--for=2s")


def machines_have_vim_and_kubectl_takes_the_users_editor() -> None:
    expect("+syntax", run("kubette", "ssh", "node01", "--", "vim", "--version"))
    editor = "EDITOR=/opt/elsewhere/sed -i /revisionHistoryLimit/s/10/11/"
    expect("edited", run("env", editor, "kubectl", "edit", "deployment/first"))


def a_directory_that_the_engine_cannot_see_is_refused() -> None:
    expect("cannot see /mnt", errors_of("kubette", "backup", "/mnt/etcd.db"))
    expect("cannot see /mnt/read-only", errors_of("kubectl", "apply", "-f", "/mnt/read-only"))
    require(os.listdir("/mnt") == ["read-only"], "the launcher has left a file")


def a_partition_cuts_a_machine_off_and_heals() -> None:
    probe = ("kubette", "ssh", "node01", "--", "curl -sk -m 5 https://controlplane:6443/livez || echo cut")
    run("kubette", "chaos", "partition", "node01")
    expect("cut", run(*probe))
    run("kubette", "chaos", "heal")
    expect("ok", run(*probe))


def the_web_page_answers_until_ctrl_c() -> None:
    with subprocess.Popen(["kubette", "ui"], stdout=subprocess.PIPE, text=True, start_new_session=True) as page:
        assert page.stdout is not None
        try:
            url = next((line.strip() for line in page.stdout if line.startswith("http")), "")
            expect("<title>", fetch(url))
        finally:
            os.killpg(page.pid, signal.SIGINT)
    require(page.returncode == 0, f"kubette ui ended with exit code {page.returncode}")
    eventually(lambda: expect_closed("127.0.0.1", int(re.findall(r":(\d+)/", url)[0])))


def input_signals_and_exit_codes_pass() -> None:
    expect("OLLEH", run("kubette", "ssh", "node01", "--", "tr a-z A-Z | rev", text="hello\n"))
    expect("complaint", errors_of("kubette", "ssh", "node01", "--", "echo complaint >&2; exit 7", code=7))
    for which in (signal.SIGTERM, signal.SIGKILL):
        with subprocess.Popen(["kubette", "logs", "-f", "node01"], stdout=subprocess.PIPE) as follower:
            assert follower.stdout is not None
            follower.stdout.readline()
            follower.send_signal(which)
            follower.wait()
            follower.stdout.read()
        require("logs -f" not in run(ENGINE, "exec", "kubette", "ps", "ax"), f"the command outlives {which.name}")


def a_terminal_passes() -> None:
    pid, terminal = pty.fork()
    if not pid:
        os.execvp("kubette", ["kubette", "ssh", "node01"])
    seen = b""
    for prompt, typed in ((b"# ", b"tty; sleep 600\n"), (b"/dev/pts/", b""), (b"\n", b"\x03"), (b"# ", b"exit 5\n")):
        while prompt not in seen:
            seen += os.read(terminal, 4096)
        seen = seen.partition(prompt)[2]
        time.sleep(1)  # The shell says nothing when it has started `sleep`.
        os.write(terminal, typed)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    os.close(terminal)
    require(code == 5, f"the shell's exit code arrived as {code}")


def files_inside_and_outside_the_home_can_be_named() -> None:
    for parent in (CHECKOUT.parent, Path("/tmp")):
        directory = Path(tempfile.mkdtemp(prefix="my files ", dir=parent))
        os.chdir(directory)
        tools_image.write(Path("an image.tar"))
        expect("tools:1", run("kubette", "load", "an image.tar"))
        run("kubette", "backup", "etcd.db")
        run("kubette", "logs", "--export=logs")
        require(Path("etcd.db").stat().st_size and os.listdir("logs"), "the files are empty")
        expect_own(directory)
    os.chdir(Path.home())
    expect("cannot share", errors_of("kubette", "backup", "/etc/etcd.db"))


def an_image_comes_from_the_engine() -> None:
    tools_image.write(Path("tools.tar"))
    run(ENGINE, "load", "--input=tools.tar")
    run(ENGINE, "tag", "tools:1", "example.com/app:2")
    expect("app:2", run("kubette", "load", "--from", ENGINE, "example.com/app:2"))
    run(ENGINE, "rmi", "tools:1", "example.com/app:2")
    run("kubectl", "run", "app", "--image=example.com/app:2", "--", "sleep", "1d")
    run("kubectl", "wait", "--for=condition=Ready", f"--timeout={WAIT_S_MAX}s", "pod/app")
    expect('cannot get image "missing:1"', errors_of("kubette", "load", "--from", ENGINE, "missing:1"))


def limits_hold() -> None:
    tools_image.write(Path("tools.tar"))
    run("kubette", "load", "tools.tar")
    run("kubectl", "apply", "--validate=false", "-f", str(WORKLOADS))
    run("kubectl", "wait", "--for=condition=Ready", f"--timeout={WAIT_S_MAX}s", "pod/client")
    the_limits_hold()


def a_second_cluster_runs_beside_the_first() -> None:
    expect("already running", errors_of(UP, "--container"))
    expect("127.0.0.1:6444", errors_of(UP, "--container", "--name=second", "--workers=0", code=0))
    run(str(Path.home() / "kubectl"), "--context=kubette-second", "get", "node", "controlplane")
    run(DOWN, "--name", "second", "--purge")
    eventually(lambda: expect_closed("127.0.0.1", 6444))
    expect_page()


def pytest_gets_the_proxy_and_leaves_the_user_its_files() -> None:
    project = CHECKOUT.parent / "store"
    (project / "tests").mkdir(parents=True, exist_ok=True)
    (project / "tests/test_nodes.py").write_text(PYTEST_FILE)
    with contextlib.chdir(project):
        expect("1 passed", run("env", "HTTPS_PROXY=http://proxy.invalid:3128", "pytest"))
    expect("proxy.invalid:3128", (project / "tests/proxy").read_text())
    expect_own(project)


def the_data_survives_a_restart_of_the_container() -> None:
    run(ENGINE, "restart", "kubette")
    run(UP, "--container")
    expect_page()


def the_data_survives_a_new_image() -> None:
    run(DOWN)
    expect_no_containers()
    (CHECKOUT / "systemd/note").write_text("changed")
    run(UP, "--container")
    expect("changed", run(ENGINE, "exec", "kubette", "cat", "/opt/kubette-image/source/systemd/note"))
    expect_page()


def a_purge_removes_the_context() -> None:
    run(DOWN, "--purge")
    expect("name: work", KUBECONFIG.read_text())
    require("kubette" not in KUBECONFIG.read_text(), "the context is left")


def nothing_but_the_image_is_left() -> None:
    expect_no_containers()
    left = run(ENGINE, "volume", "ls") + run(ENGINE, "network", "ls")
    require("kubette" not in left, f"these are left:\n{left}")
    images = run(ENGINE, "images", "--format={{.Repository}}").split()
    require(len(images) == 2, f"expected the image and its base, but found {images}")
    eventually(lambda: require("--watch-ports" not in run("ps"), "the launcher still watches the ports"))
    require(not (CHECKOUT / ".venv").exists(), "kubette was installed on the host")


FIRST_STEPS = (
    the_cluster_starts_beside_the_users_context,
    a_kubectl_of_the_host_makes_the_first_steps,
    a_mapped_port_answers_on_loopback_alone,
    a_node_port_opens_and_closes_without_a_command_of_ours,
    the_checker_finds_nothing_wrong,
    a_partition_cuts_a_machine_off_and_heals,
    the_web_page_answers_until_ctrl_c,
)
LAST_STEPS = (a_purge_removes_the_context, nothing_but_the_image_is_left)
PARTS = {
    "build": (the_image_builds,),
    "booted": (*FIRST_STEPS, limits_hold, *LAST_STEPS),
    "all": (
        the_image_builds,
        a_taken_port_is_refused,
        *FIRST_STEPS,
        a_refused_port_gets_a_substitute,
        kubectls_ports_answer_once_it_announces_them,
        machines_have_vim_and_kubectl_takes_the_users_editor,
        # Podman has no daemon, so it sees whatever its user sees.
        *([a_directory_that_the_engine_cannot_see_is_refused] if ENGINE == "docker" else []),
        input_signals_and_exit_codes_pass,
        a_terminal_passes,
        files_inside_and_outside_the_home_can_be_named,
        an_image_comes_from_the_engine,
        a_second_cluster_runs_beside_the_first,
        pytest_gets_the_proxy_and_leaves_the_user_its_files,
        the_data_survives_a_restart_of_the_container,
        the_data_survives_a_new_image,
        *LAST_STEPS,
    ),
}
# The checks that follow these would only wait in vain.
ESSENTIAL = (the_image_builds, *FIRST_STEPS[:2])


def main() -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A job in the background would pass on SIG_IGN.
    os.environ["PATH"] += f":{CHECKOUT}/scripts/container"
    who = f"{os.environ['USER']} with {ENGINE}"
    for check in PARTS[sys.argv[2]]:
        title = check.__name__.replace("_", " ")
        started = time.monotonic()
        try:
            check()
        except (CheckError, subprocess.CalledProcessError, OSError) as error:
            print(f"smoke: FAILED {who}: {title}\n{error}")
            if check in ESSENTIAL:
                return
        else:
            print(f"smoke: ok {who}: {title} ({time.monotonic() - started:.0f} s)")


if __name__ == "__main__":
    main()
