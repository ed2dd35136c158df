"""scripts/install with the real pip and uv, in a tiny checkout whose packages come from a mirror of the test's own."""

import base64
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

ROOT = Path(__file__).parents[2]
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
    """An index of packages that asks for a password. Without TLS, it also acts as a proxy in front of itself."""

    def __init__(self, wheels: Mapping[str, Path]) -> None:
        super().__init__(("127.0.0.1", 0), MirrorHandler)
        self.wheels = dict(wheels)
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
        if self.headers["Authorization"] != f"Basic {base64.b64encode(LOGIN.encode()).decode()}":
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


@dataclass
class User:
    """Somebody whose pip.conf names the mirror."""

    checkout: Path
    mirror: Mirror
    environment: dict[str, str]

    def start(self, *flags: str) -> subprocess.Popen[str]:
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        command = [self.checkout / "scripts/install", *flags]
        return subprocess.Popen(command, env=self.environment, text=True, start_new_session=True, **pipes)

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
    for module in ("__init__", "machines/disk/programs", "component_base/installation/programs"):
        files[f"components/kubette/{module}.py"] = ""
    for module in ("cluster/progress", "stdx/_printable"):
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
def user(request: pytest.FixtureRequest, tmp_path: Path, wheels: dict[str, Path], certificates: Path) -> Iterator[User]:
    scheme = getattr(request, "param", "https")
    write_checkout(tmp_path / "a checkout", wheels)
    with Mirror(wheels) as mirror:
        if scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "mirror.crt", certificates / "mirror.key")
            mirror.socket = context.wrap_socket(mirror.socket, server_side=True)
        index = f"{scheme}://{LOGIN}@127.0.0.1:{mirror.server_port}/simple"
        (tmp_path / "pip.conf").write_text(f"[global]\nindex-url = {index}\ncert = {certificates / 'ca.crt'}\n")
        environment = {"PATH": os.defpath, "HOME": str(tmp_path), "PIP_CONFIG_FILE": str(tmp_path / "pip.conf")}
        threading.Thread(target=mirror.serve_forever, args=(0.01,)).start()
        yield User(tmp_path / "a checkout", mirror, environment | {"PYTHON": sys._base_executable})
        mirror.may_send_library.set()
        mirror.shutdown()


def test_uv_uses_the_mirror_the_password_and_the_ca_that_pip_is_set_up_with(user: User) -> None:
    user.environment["UV_OFFLINE"] = "true"  # The user's settings for uv are for other work.
    user.environment["PIP_QUIET"] = "1"  # pip then does not even list its settings.
    heading, *steps = user.install().splitlines()
    assert user.mirror.fetched_by == {"uv": "pip", "library": "uv"}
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


def test_uv_uses_a_second_index_with_the_password_of_netrc(user: User, tmp_path: Path) -> None:
    (tmp_path / ".netrc").write_text("machine 127.0.0.1 login {} password {}\n".format(*LOGIN.split(":")))
    (tmp_path / "empty").mkdir()
    user.environment["PIP_INDEX_URL"] = (tmp_path / "empty").as_uri()
    user.environment["PIP_EXTRA_INDEX_URL"] = f"https://127.0.0.1:{user.mirror.server_port}/simple"
    user.install()
    assert user.mirror.fetched_by["library"] == "uv"


@pytest.mark.parametrize("user", ["http"], indirect=True)
def test_uv_goes_through_the_proxy_of_the_environment(user: User, tmp_path: Path) -> None:
    (tmp_path / "pip.conf").write_text(f"[global]\nindex-url = http://{LOGIN}@mirror.invalid/simple\n")
    user.environment["PIP_TRUSTED_HOST"] = "mirror.invalid"
    user.environment["http_proxy"] = f"http://127.0.0.1:{user.mirror.server_port}"
    user.install()
    assert user.mirror.fetched_by["library"] == "uv"


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ({"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": "WHEELS"}, "uv cannot follow pip's setting no-index"),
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
        assert errors.endswith("error: the installation failed (see above). Run the command again\n")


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
