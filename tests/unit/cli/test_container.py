"""The launcher, against an engine that runs the container's programs on this computer. scripts/hosts has real ones."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.cli.container import kubectl, outputs, paths, ports
from kubette.cluster.access import launcher

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
TOOLS = "bash cat cksum dirname find grep ls mkdir rm sleep sort tail touch tr"
# Each of the engine's objects is a file.
ENGINE = r"""
cd "$HOME/engine"
echo "$*" >>calls
[ ! -e stopped ] || { echo "Cannot connect to the daemon" >&2; exit 1; }
case "$1 $2" in
  "info "*) echo "linux ${MEMORY:-8000000000}" ;;
  "build "*) for word; do case $word in *.sources=*) echo "${word#*=}" >image ;; esac; done; echo built >>builds ;;
  "image inspect") cat image ;;
  "ps --quiet") ls -d container ;;
  "container inspect") [ "$3" = --format ] && cat container ;;
  "network inspect") exit 1 ;;
  "volume inspect") [ -d volume ] && cat volume/.labels ;;
  "volume ls") [ ! -s volume/.labels ] || echo kubette ;;
  "volume create") mkdir volume && echo "$4" >volume/.labels ;;
  "volume rm") rm -r volume ;;
  "run "*) cat image >container && printf '%s\n' "$@" >flags ;;
  "rm "*) rm container ;;
  "exec "*)
    [ "$3" != test ] || { [ ! -e remote ] && [ -e "$5" ]; exit; }
    while [ "$1" != python ]; do
      case $1 in KUBECONFIG=*) export "$1" ;; esac
      shift
    done
    shift
    KUBETTE_HOME=$PWD/volume PATH=$HOME/inside:$PATH exec {setsid} --wait {python} "$@" ;;
esac
"""
KUBETTE = """
case $1 in
  up) mkdir -p "$KUBETTE_HOME/kubette" ;;
  down) [ "$2" != --purge ] || rm -r "$KUBETTE_HOME/kubette" ;;
  ssh) cat; printf '<%s>' "$@"; echo complaint >&2; exit 7 ;;
  logs) trap 'echo interrupted; exit 3' INT TERM HUP; echo following; while :; do sleep 0.05; done 2>/dev/null ;;
esac
"""


class Computer:
    """It has a checkout, an engine and a few basic tools."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.engine = home / "engine"
        self.checkout = home / "my checkout"
        self.launcher = self.checkout / "scripts/container/kubette"
        self.environment = {"HOME": str(home), "PATH": str(home / "bin"), "KUBECONFIG": os.devnull}
        self.engine.mkdir()
        shutil.copytree(ROOT / "scripts/container", self.launcher.parent)
        for name in ("components", "go", "manifests", "requirements", "scripts/support", "systemd", ".devcontainer"):
            (self.checkout / name).mkdir()
        scripts = ("scripts/up", "scripts/down", "scripts/support/route.sh", ".devcontainer/enable-cgroups.sh")
        for name in (*scripts, "Containerfile", ".dockerignore", "pyproject.toml"):
            shutil.copy(ROOT / name, self.checkout / name)
        self.script(
            "bin/docker", ENGINE.replace("{python}", sys.executable).replace("{setsid}", shutil.which("setsid"))
        )
        self.script("bin/uname", "echo Linux")
        self.script("inside/kubette", KUBETTE)
        for name in TOOLS.split():
            (home / "bin" / name).symlink_to(shutil.which(name))

    def script(self, name: str, body: str) -> None:
        path = self.home / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)

    def run(self, script: str, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        command = [self.checkout / "scripts" / script, *words]
        return subprocess.run(
            command, env=self.environment, cwd="/", input=text, capture_output=True, text=True, check=False
        )

    def objects(self) -> set[str]:
        return {"image", "container", "volume"}.intersection(os.listdir(self.engine))


@pytest.fixture
def computer(tmp_path: Path) -> Computer:
    return Computer(tmp_path)


def test_only_a_purge_deletes_the_volume_and_only_a_change_builds_again(computer: Computer) -> None:
    started = computer.run("up", "--container")
    assert started.returncode == 0, started.stderr
    assert "my\\ checkout/scripts/container" in started.stdout
    assert computer.run("down").returncode == 0
    assert computer.objects() == {"image", "volume"}

    computer.script("bin/uname", "echo Darwin")
    computer.run("up")
    assert (computer.engine / "builds").read_text() == "built\n"
    (computer.checkout / "components/new.py").touch()
    computer.run("up")
    assert (computer.engine / "builds").read_text() == "built\n" * 2

    assert computer.run("down", "--purge").returncode == 0
    assert computer.objects() == {"image"}


def test_arguments_input_outputs_and_the_exit_code_pass(computer: Computer) -> None:
    done = computer.run("container/kubette", "ssh", "--", "two words", "", "$HOME *", text="typed")
    assert (done.returncode, done.stdout) == (7, "typed<ssh><--><two words><><$HOME *>")
    assert done.stderr.endswith("cannot be used: the container needs its own /\ncomplaint\n")


@pytest.mark.parametrize("which", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_reaches_the_command_which_decides_the_exit_code(computer: Computer, which: signal.Signals) -> None:
    # A test run in the background ignores SIGINT, and bash could then not trap it.
    command = ["/usr/bin/env", "--default-signal=INT", computer.launcher, "logs"]
    with subprocess.Popen(
        command, env=computer.environment, cwd="/", stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        assert process.stdout.readline() == "following\n"
        os.killpg(process.pid, which)
        assert process.stdout.read() == "interrupted\n"
    assert process.returncode == 3
    assert computer.objects() == {"image"}


def test_git_bash_gives_the_engine_a_path_of_windows_and_the_container_its_own(computer: Computer) -> None:
    computer.script("bin/uname", "echo MINGW64_NT-10.0")
    computer.script("bin/cygpath", 'case $1 in -m) echo "C:$2" ;; *) echo /c/converted ;; esac')
    done = computer.run("container/kubette", "ssh", "C:\\image.tar", "/etc")
    assert done.stdout == "<ssh></c/converted></etc>"
    assert f"C:{computer.home}:{computer.home}" in (computer.engine / "flags").read_text().splitlines()


def test_an_engine_that_is_too_small_stopped_or_missing_gets_one_message(computer: Computer) -> None:
    def message(option: str = "--container") -> str:
        done = computer.run("up", option)
        assert (done.returncode, done.stderr.count("error: "), computer.objects()) == (1, 1, set())
        return done.stderr

    computer.environment["MEMORY"] = str(1 << 30)
    assert "docker has 1024 MB of memory, and kubette needs 1500 MB.\nGive it 2 GB" in message()
    (computer.engine / "stopped").touch()
    assert "cannot reach docker: Cannot connect to the daemon\nStart Docker Desktop" in message()
    assert "cannot find podman" in message("--container=podman")
    assert "must be docker or podman" in message("--container=lxc")
    (computer.home / "bin/docker").rename(computer.home / "bin/podman")
    assert "podman machine start" in message()
    (computer.home / "bin/podman").unlink()
    assert "cannot find docker or podman on the PATH.\nInstall" in message()


def test_down_asks_an_engine_only_after_the_container_was_used(computer: Computer) -> None:
    calls = computer.engine / "calls"
    computer.run("down")
    assert not calls.exists()

    # An earlier release has left only its context.
    computer.run("up", "--container")
    shutil.rmtree(computer.home / ".local")
    (computer.home / "config").write_text("        directory: /kubette/kubette\n")
    computer.environment["KUBECONFIG"] = f"/missing:{computer.home}/config"
    assert computer.run("container/kubette", "--has-data").returncode == 0

    computer.environment["KUBECONFIG"] = os.devnull
    computer.run("down", "--container", "--purge")
    calls.unlink()
    computer.run("down")
    assert not calls.exists()


def test_the_build_and_the_command_get_a_proxy_that_the_container_can_reach(computer: Computer) -> None:
    computer.environment |= {"HTTPS_PROXY": "http://me:secret@proxy", "http_proxy": "http://localhost:3128/"}
    computer.environment["NO_PROXY"] = "localhost"
    computer.script("bin/uname", "echo Darwin")
    computer.run("up")
    calls = (computer.engine / "calls").read_text()
    for flag in ("--build-arg", "--env"):
        assert f"{flag}=HTTPS_PROXY {flag}=NO_PROXY {flag}=http_proxy=http://host.docker.internal:3128 " in calls
    computer.script("bin/uname", "echo Linux")
    assert "warning: http_proxy is not passed on" in computer.run("up", "--container").stderr


def test_an_engine_that_cannot_see_the_home_gets_a_warning(computer: Computer) -> None:
    (computer.engine / "remote").touch()
    assert f"docker cannot see {computer.home}" in computer.run("up", "--container").stderr
    assert not list(computer.home.glob(".kubette-probe-*"))


def test_a_volume_of_the_users_is_neither_used_nor_removed(computer: Computer) -> None:
    (computer.engine / "volume").mkdir()
    (computer.engine / "volume/.labels").touch()
    assert 'the volume "kubette" of docker: kubette did not make it' in computer.run("up", "--container").stderr
    assert computer.objects() == {"volume"}


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("backup --name=a /data/etcd.db", ["a", "/data/etcd.db"]),
        ("up --mount /src:/src --config ../c.yaml", ["../c.yaml"]),
        ("chaos disk --path /var/lib --path=/root /", ["disk"]),
        ("explore -- ls /etc", ["explore-report"]),
        ("ssh node01 ls /etc", []),
    ],
)
def test_paths_of_the_users_computer_are_told_from_those_of_machines(line: str, named: list[str]) -> None:
    assert paths.named(line.split()) == named


def test_a_tilde_after_a_flag_means_the_users_home() -> None:
    assert paths.with_home(["--export=~/a", "--", "--b=~/c"], "/me") == ["--export=/me/a", "--", "--b=~/c"]


def test_a_directory_is_shared_until_the_user_deletes_it() -> None:
    table = "1 0 0:1 / / rw\n2 1 8:1 /my\\040files /my\\040files rw\n3 1 8:1 /gone//deleted /gone rw\n"
    assert launcher.shared_directories(table) == [Path("/my files")]


def test_a_load_balancers_own_address_is_not_published() -> None:
    opened = [("load balancer port", 80), ("shared port", 81), ("port", 82), ("port", 0)]
    gateway = {
        "ports": [{"purpose": purpose, "openPort": port, "protocol": "TCP"} for purpose, port in opened],
        "nodePorts": [{"port": 30053, "protocol": "UDP"}],
    }
    found = ports.wanted({"apiPort": 6443, "gateway": gateway})
    assert found == [(6443, "TCP"), (82, "TCP"), (81, "TCP"), (30053, "UDP")]


def test_only_a_mapped_port_gets_substitutes_and_none_that_the_cluster_uses() -> None:
    gateway = {
        "ports": [{"purpose": "port", "openPort": port, "protocol": "TCP"} for port in (80, 443, 8443)],
        "nodePorts": [{"port": 30080, "protocol": "TCP"}],
    }
    status = {"apiPort": 6443, "gateway": gateway}
    assert [ports.substitutes(status, port, "TCP")[:1] for port in (80, 443, 6443, 30080)] == [[8080], [18443], [], []]


@pytest.mark.parametrize(
    ("line", "command"),
    [("-n proxy exec -it proxy", "exec"), ("-v6 --context=a --insecure-skip-tls-verify proxy", "proxy"), ("-h", "")],
)
def test_kubectls_command_is_told_from_the_values_of_flags(line: str, command: str) -> None:
    assert kubectl.command_of(line.split()) == command


def test_an_editor_that_the_container_lacks_is_replaced(capsys: pytest.CaptureFixture[str]) -> None:
    assert kubectl.choose_editor(["get"], {"EDITOR": "missing"}) == {}
    assert kubectl.choose_editor(["edit"], {"EDITOR": "/opt/elsewhere/cat -n"}) == {"KUBE_EDITOR": "cat -n"}
    assert kubectl.choose_editor(["edit"], {"KUBE_EDITOR": "missing --wait", "EDITOR": "cat"}) == {"KUBE_EDITOR": "vim"}
    assert capsys.readouterr().err.count("does not have your editor") == 1


@pytest.mark.root
def test_the_user_gets_what_a_test_wrote_anywhere_in_its_project(tmp_path: Path) -> None:
    project = tmp_path / "project"
    (project / "tests/of-root").mkdir(parents=True)
    for directory in (tmp_path, project, project / "tests"):
        os.chown(directory, 1000, 1000)
    written = outputs.Outputs([], str(tmp_path), tmp_path.stat().st_ctime_ns)
    written.include_project(project)
    for name in (".pytest_cache/v", "project/tests/report/page", "project/tests/of-root/new"):
        (tmp_path / name).mkdir(parents=True)
    written.hand_over()
    assert {path.name for path in tmp_path.rglob("*") if path.stat().st_uid == 0} == {"of-root", "new"}


@pytest.mark.root
def test_the_user_gets_what_a_command_wrote_but_not_what_root_had(tmp_path: Path) -> None:
    os.chown(tmp_path, 1000, 1000)
    (tmp_path / "of-root").touch()
    names = [str(tmp_path / name) for name in ("of-root", ".kube/config", "link")]
    written = outputs.Outputs(names, str(tmp_path), tmp_path.stat().st_ctime_ns)
    (tmp_path / ".kube").mkdir()
    for name in ("of-root", ".kube/config", "unnamed"):
        (tmp_path / name).write_text("new")
    (tmp_path / "link").symlink_to("of-root")
    written.hand_over()
    of_user = {path.name for path in tmp_path.rglob("*") if path.lstat().st_uid == 1000}
    assert of_user == {".kube", "config", "link"}


@pytest.mark.parametrize(
    ("line", "config"),
    [("up --config a.yaml", "a.yaml"), ("up --config=a.yaml", "a.yaml"), ("up --config -", ""), ("up --config", "")],
)
def test_the_configuration_is_read_for_the_inputs_of_a_copy_unless_it_is_a_pipe(line: str, config: str) -> None:
    assert paths.config_of(line.split()) == config
