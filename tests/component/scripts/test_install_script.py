"""scripts/install with the real pip and uv, in a tiny checkout whose packages come from a mirror of the test's own."""

import base64
import contextlib
import hashlib
import http.server
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import zipfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import psutil
import pytest

from harness.processes.eventually import eventually
from harness.session import isolation

ROOT = Path(__file__).parents[3]
UV = Path(sys.prefix, ".kubette-uv/program/bin/uv")
LOGIN = "learner:sesame"
STEPS = [
    "Preparing the installer",
    "Fetching and unpacking the packages",
    "Installing kubette and compiling the modules",
]
PYPROJECT = """\
[build-system]
requires = []
build-backend = "backend"
backend-path = ["."]
"""
BACKEND = """\
import shutil
def build_editable(wheel_directory, config_settings=None, metadata_directory=None):
    shutil.copy("kubette-1-py3-none-any.whl", wheel_directory)
    return "kubette-1-py3-none-any.whl"
"""

pytestmark = [
    pytest.mark.needs("openssl"),
    pytest.mark.skipif(not UV.exists(), reason="needs an environment that was installed with uv"),
]


def write_wheel(directory: Path, name: str, files: Mapping[str, bytes]) -> Path:
    metadata = f"{name}-1.dist-info"
    contents = {
        **files,
        f"{metadata}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n".encode(),
        f"{metadata}/WHEEL": b"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    record = "".join(f"{file},,\n" for file in [*contents, f"{metadata}/RECORD"])
    wheel = directory / f"{name}-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for file, data in {**contents, f"{metadata}/RECORD": record.encode()}.items():
            entry = zipfile.ZipInfo(file)
            entry.external_attr = 0o100755 << 16
            archive.writestr(entry, data)
    return wheel


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    directory = tmp_path_factory.mktemp("wheels")
    return {
        "uv": write_wheel(directory, "uv", {"uv-1.data/scripts/uv": UV.read_bytes()}),
        "library": write_wheel(directory, "library", {"library/__init__.py": b"", "library/part.py": b""}),
        "linter": write_wheel(directory, "linter", {"linter/__init__.py": b"", "linter/part.py": b""}),
    }


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with a private CA, and the mirror's certificate from it."""
    directory = tmp_path_factory.mktemp("certificates")
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for arguments in (
        "-subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign",
        "-subj /CN=mirror -keyout mirror.key -out mirror.crt -CA ca.crt -CAkey ca.key"
        " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
    ):
        subprocess.run(f"{request} {arguments}".split(), cwd=directory, capture_output=True, check=True)
    return directory


class Mirror(http.server.ThreadingHTTPServer):
    """An index of packages. Without TLS, it also acts as a proxy in front of itself."""

    def __init__(self, wheels: Mapping[str, Path]) -> None:
        super().__init__(("127.0.0.1", 0), MirrorHandler)
        self.wheels = dict(wheels)
        self.needs_password = False
        self.was_asked = False
        self.fetched_by: dict[str, str] = {}  # The program that has last asked for each package's wheel.
        self.may_send_library = threading.Event()
        self.may_send_library.set()

    def handle_error(self, request: object, client_address: object) -> None:
        """An interrupted client closes its connection."""


class MirrorHandler(http.server.BaseHTTPRequestHandler):
    server: Mirror

    def do_GET(self) -> None:
        name, file = self.path.partition("/simple/")[2].split("/")
        wheel = self.server.wheels.get(name)
        self.server.was_asked = True
        has_password = self.headers["Authorization"] == f"Basic {base64.b64encode(LOGIN.encode()).decode()}"
        if self.server.needs_password and not has_password:
            self.send_error(401)
        elif wheel is None:
            self.send_error(404)
        elif not file:
            self._respond("text/html", f'<!DOCTYPE html><a href="{wheel.name}">{wheel.name}</a>'.encode())
        else:
            self.server.fetched_by[name] = self.headers["User-Agent"].partition("/")[0]
            if name == "library":
                self.server.may_send_library.wait()
            self._respond("application/octet-stream", wheel.read_bytes())

    do_HEAD = do_GET

    def _respond(self, content_type: str, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        pass


@contextlib.contextmanager
def serving(wheels: Mapping[str, Path], certificates: Path | None) -> Iterator[Mirror]:
    with Mirror(wheels) as mirror:
        if certificates:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "mirror.crt", certificates / "mirror.key")
            mirror.socket = context.wrap_socket(mirror.socket, server_side=True)
        threading.Thread(target=mirror.serve_forever, args=(0.01,)).start()
        try:
            yield mirror
        finally:
            mirror.may_send_library.set()
            mirror.shutdown()


@dataclass
class User:
    """Somebody whose pip.conf names the mirror."""

    checkout: Path
    mirror: Mirror
    environment: dict[str, str]

    def configure(self, lines: str) -> None:
        """Add lines to pip.conf. Its last section is [global] at first."""
        with open(self.environment["PIP_CONFIG_FILE"], "a") as settings:
            settings.write(f"{lines}\n")

    def take_pip(self, wheel: Path) -> None:
        """Make the environment beforehand, with the pip that another Python would bring."""
        subprocess.run([sys._base_executable, "-m", "venv", "--without-pip", self.checkout / ".venv"], check=True)
        (packages,) = self.checkout.glob(".venv/lib/*/site-packages")
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(packages)

    def start(self, *flags: str) -> subprocess.Popen[str]:
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        command = [self.checkout / "scripts/install", *flags]
        options = {"env": self.environment, "text": True, "start_new_session": True}
        return subprocess.Popen(command, cwd=self.checkout, **options, **pipes)

    def install(self, *flags: str, exit_code: int = 0) -> str:
        """Run the script, and return its stderr."""
        script = self.start(*flags)
        output, errors = script.communicate()
        assert script.returncode == exit_code, errors
        assert output == ("" if exit_code else f"{self.checkout / '.venv'}\n")
        assert "Traceback" not in errors
        assert "sesame" not in errors
        return errors

    def installed(self, pattern: str) -> list[Path]:
        return list(self.checkout.glob(f".venv/lib/*/site-packages/{pattern}"))


def write_checkout(checkout: Path, wheels: Mapping[str, Path]) -> None:
    """Write the real installer, and a kubette that has only the modules which the installer uses."""
    shutil.copytree(ROOT / "scripts/installing", checkout / "scripts/installing")
    files = {"pyproject.toml": PYPROJECT, "backend.py": BACKEND}
    for module in ("__init__", "machines/disk/programs", "component_base/installation/programs", "stdx/package"):
        files[f"components/kubette/{module}.py"] = ""
    for module in ("cluster/progress", "stdx/printable"):
        files[f"components/kubette/{module}.py"] = (ROOT / f"components/kubette/{module}.py").read_text()
    for lock, names in {"installer": ["uv"], "run": ["library"], "dev": ["library", "linter"]}.items():
        lines = [f"{name}==1 --hash=sha256:{hashlib.sha256(wheels[name].read_bytes()).hexdigest()}\n" for name in names]
        files[f"requirements/{lock}.txt"] = "".join(lines)
    for name, text in files.items():
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        (checkout / name).write_text(text)
    shutil.copy(ROOT / "scripts/install", checkout / "scripts")
    editable = {"kubette.pth": bytes(checkout / "components"), "kubette-1.data/scripts/kubette": b"#!/bin/sh\n"}
    write_wheel(checkout, "kubette", editable)


@pytest.fixture
def user(tmp_path: Path, wheels: dict[str, Path], certificates: Path) -> Iterator[User]:
    write_checkout(tmp_path / "a checkout", wheels)
    with serving(wheels, certificates) as mirror:
        environment = {"PATH": os.defpath, "HOME": str(tmp_path), "PIP_CONFIG_FILE": str(tmp_path / "pip.conf")}
        user = User(tmp_path / "a checkout", mirror, environment | {"PYTHON": sys._base_executable})
        user.configure(f"[global]\nindex-url = https://127.0.0.1:{mirror.server_port}/simple")
        user.configure(f"cert = {certificates / 'ca.crt'}")
        yield user


@pytest.fixture
def other_mirror(wheels: dict[str, Path]) -> Iterator[Mirror]:
    """A mirror without TLS."""
    with serving(wheels, None) as mirror:
        yield mirror


@pytest.fixture(scope="module", params=["pip==22.0.2", "pip"], ids=["oldest", "newest"])
def pip_wheel(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if request.param != "pip" and sys.version_info >= (3, 12):
        pytest.skip("Ubuntu 22.04's pip runs only on Python 3.11")
    directory = tmp_path_factory.mktemp("pip")
    download = [sys.executable, "-m", "pip", "download", "--quiet", "--dest", str(directory), request.param]
    subprocess.run([*isolation.outside(), *download], check=True, timeout=300)
    (wheel,) = directory.iterdir()
    return wheel


def test_uv_uses_the_mirror_and_the_ca_that_pip_is_set_up_with(
    user: User, other_mirror: Mirror, tmp_path: Path
) -> None:
    # The user's settings for uv are for other work.
    user.environment["UV_OFFLINE"] = "true"
    (user.checkout / "uv.toml").write_text(f'extra-index-url = ["http://127.0.0.1:{other_mirror.server_port}/simple"]')
    (tmp_path / "empty").mkdir()
    user.environment["PIP_FIND_LINKS"] = str(tmp_path / "empty")
    heading, *steps = user.install().splitlines()
    assert user.mirror.fetched_by == {"uv": "pip", "library": "uv"}
    assert not other_mirror.was_asked
    assert heading.startswith(f"Installing into {user.checkout / '.venv'} (Python 3.")
    assert [re.sub(r"  \d+\.\ds$", "", line) for line in steps] == [f" ✓ {step}" for step in STEPS]
    assert user.installed("library/__pycache__/part.*.pyc")
    assert not (user.checkout / ".venv/bin/uv").exists(), "it would hide the user's own"
    listed = subprocess.check_output([user.checkout / ".venv/bin/pip", "freeze"], env=user.environment, text=True)
    assert "library==1" in listed
    assert user.install() == ""


def test_the_developers_packages_are_added_and_one_that_was_left_in_part_is_completed(user: User) -> None:
    user.install()
    assert STEPS[-1] not in user.install("--dev")
    # An interrupted run has written the metadata of a package, but not all of its modules.
    (module,) = user.installed("linter/part.py")
    module.unlink()
    marker = user.checkout / ".venv/.kubette-installed"
    marker.write_text(marker.read_text().replace("dev", ""))
    user.install("--dev")
    assert module.exists()


@pytest.mark.parametrize("place", ["index-url", "netrc"])
def test_only_pip_gets_a_password(user: User, tmp_path: Path, place: str) -> None:
    user.mirror.needs_password = True
    if place == "netrc":
        (tmp_path / ".netrc").write_text("machine 127.0.0.1 login {} password {}\n".format(*LOGIN.split(":")))
    else:
        user.environment["PIP_INDEX_URL"] = f"https://{LOGIN}@127.0.0.1:{user.mirror.server_port}/simple"
    assert "has a password" in user.install()
    assert user.mirror.fetched_by == {"library": "pip"}


@pytest.mark.parametrize("is_trusted", [False, True], ids=["untrusted", "trusted"])
def test_an_index_without_tls_is_asked_only_if_pip_trusts_it(
    user: User, other_mirror: Mirror, is_trusted: bool
) -> None:
    # pip always trusts loopback, so this index has a name, and is reached through a proxy.
    user.environment["http_proxy"] = f"http://127.0.0.1:{other_mirror.server_port}"
    user.configure(f"extra-index-url = http://{LOGIN}@mirror.invalid/simple")
    if is_trusted:
        user.configure("[install]\ntrusted-host = mirror.invalid")
    user.install()
    assert other_mirror.was_asked == is_trusted


@pytest.mark.online
def test_a_mirror_that_a_later_file_overrides_is_not_asked(
    user: User, other_mirror: Mirror, pip_wheel: Path, tmp_path: Path
) -> None:
    user.take_pip(pip_wheel)
    for directory in (".pip", ".config/pip"):
        (tmp_path / directory).mkdir(parents=True)
    overridden = f"index-url = http://127.0.0.1:{other_mirror.server_port}/simple"
    (tmp_path / ".pip/pip.conf").write_text(f"[global]\n{overridden}\n[download]\n{overridden}\n")
    Path(user.environment.pop("PIP_CONFIG_FILE")).rename(tmp_path / ".config/pip/pip.conf")
    user.install()
    assert user.mirror.fetched_by == {"uv": "pip", "library": "uv"}
    assert not other_mirror.was_asked


@pytest.mark.online
@pytest.mark.parametrize("installer", ["uv", "pip"])
def test_no_setting_sends_the_packages_out_of_the_environment(
    user: User, pip_wheel: Path, tmp_path: Path, installer: str
) -> None:
    user.take_pip(pip_wheel)
    elsewhere = tmp_path / "elsewhere"
    user.environment["PYTHONUSERBASE"] = str(elsewhere)
    if installer == "pip":
        user.configure("trusted-host = mirror.invalid\npython = /bin/false")
    user.configure("[install]\nuser = yes\ndry-run = yes\nrequire-hashes = yes\nquiet = 3")
    user.configure(f"target = {elsewhere}\nprefix = {elsewhere}\nroot = {elsewhere}")
    user.install()
    assert user.mirror.fetched_by["library"] == installer
    assert user.installed("library/part.py")
    assert user.installed("kubette.pth")
    assert not elsewhere.exists()


def test_a_package_on_pythonpath_is_installed_all_the_same(user: User, wheels: dict[str, Path], tmp_path: Path) -> None:
    with zipfile.ZipFile(wheels["library"]) as archive:
        archive.extractall(tmp_path / "own packages")
    user.environment |= {"PYTHONPATH": str(tmp_path / "own packages"), "KUBETTE_PIP_ARGS": "--no-cache-dir"}
    user.install()
    assert user.installed("library/part.py")


@pytest.mark.parametrize(
    ("setting", "complaint"),
    [("no-index = perhaps", "perhaps is not a valid value for no-index"), ("no-binary = :all:", "library==1")],
)
def test_pip_says_why_a_setting_forbids_the_installation(user: User, setting: str, complaint: str) -> None:
    user.configure(f"{setting}\nquiet = 3")
    errors = user.install(exit_code=1)
    assert complaint in errors
    assert errors.endswith("/.venv/bin/pip config debug\n")


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ({"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": "WHEELS"}, "pip has the setting find-links"),
        ({"KUBETTE_PIP_ARGS": "--no-index --find-links WHEELS"}, "KUBETTE_PIP_ARGS is set"),
    ],
    ids=["variables", "arguments"],
)
def test_pip_installs_from_a_directory_without_any_index(
    user: User, wheels: dict[str, Path], variables: dict[str, str], reason: str
) -> None:
    user.environment |= {name: value.replace("WHEELS", str(wheels["uv"].parent)) for name, value in variables.items()}
    assert f"The slower pip is used, because {reason}" in user.install()
    assert user.mirror.fetched_by == {}
    assert user.installed("library/__pycache__/part.*.pyc")


def test_pip_installs_from_a_mirror_that_has_no_uv(user: User) -> None:
    del user.mirror.wheels["uv"]
    assert "because uv cannot be fetched: ERROR: No matching distribution found for uv==1" in user.install()
    assert user.mirror.fetched_by == {"library": "pip"}


@pytest.mark.parametrize("name", ["uv", "library"])
def test_a_package_with_another_hash_is_not_installed(user: User, tmp_path: Path, name: str) -> None:
    user.mirror.wheels[name] = write_wheel(tmp_path, name, {"changed.py": b""})
    errors = user.install(exit_code=0 if name == "uv" else 1)
    assert list(user.checkout.rglob("changed.py")) == []
    assert "The slower pip is used" in errors
    if name == "library":
        assert "DO NOT MATCH THE HASHES" in errors
        assert f" ✗ {STEPS[1]}" in errors
        assert "error: the installation failed (see above). If the network was the cause, run the" in errors


@pytest.mark.parametrize("whom", ["all", "the installer"])
def test_an_interrupted_installation_leaves_no_process_and_can_be_repeated(user: User, whom: str) -> None:
    user.mirror.may_send_library.clear()
    script = user.start()
    eventually(lambda: user.mirror.fetched_by.get("library") == "uv", timeout_s=60)
    processes = psutil.Process(script.pid).children(recursive=True)
    if whom == "all":
        os.killpg(script.pid, signal.SIGINT)  # This is what Ctrl-C does.
    else:
        processes[0].terminate()
    output, errors = script.communicate(timeout=20)
    assert script.returncode == (-signal.SIGINT if whom == "all" else 1)
    assert output == ""
    assert f" ✗ {STEPS[1]}" in errors
    assert "Traceback" not in errors
    assert [process for process in processes if process.is_running()] == []
    user.mirror.may_send_library.set()
    user.install()
    assert user.installed("library/part.py")
