"""What kubette does on other systems, architectures and Pythons than those of the tests."""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections import Counter
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from harness.samples.checkout import built_directories

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
# These are special characters, a dot or space at the end of a name, and the names of devices.
FORBIDDEN_ON_WINDOWS = re.compile(r'[<>:"\\|?*]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)', re.IGNORECASE)
# A None in sys.modules makes the import fail, as it does on Windows.
PRETEND = """
import sys, types
sys.path.insert(0, {source!r})
sys.modules.update(dict.fromkeys(["fcntl", "termios", "pwd", "grp", "resource"]))
import pytest
sys.path[:] = [path for path in sys.path if "site-packages" not in path]
sys.platform = {platform!r}
import kubette.testing.plugin
from kubette.cli.__main__ import main
sys.exit(main(["up"]))
"""


def script(path: Path, body: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


def install(folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a copy of the script, with `folder/bin` first on the PATH."""
    checkout = folder / "checkout"
    for part in (
        "scripts/install",
        "pyproject.toml",
        "requirements/run.txt",
        "components/kubette/component_base/installation/programs.py",
        "components/kubette/stdx/package.py",
    ):
        (checkout / part).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / part, checkout / part)
    environment = {"PATH": f"{folder}/bin:{os.defpath}", "HOME": str(folder), **variables}
    return subprocess.run([checkout / "scripts/install"], env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(("platform", "uname", "way"), [("darwin", "Darwin", "Lima"), ("win32", "MINGW64_NT", "WSL 2")])
def test_the_command_and_the_script_say_how_to_get_linux(tmp_path: Path, platform: str, uname: str, way: str) -> None:
    dependencies = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    markers = [Requirement(one).marker for one in dependencies]
    assert all(marker and not marker.evaluate({"sys_platform": platform}) for marker in markers)

    program = PRETEND.format(source=str(ROOT / "components"), platform=platform)
    command = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    script(tmp_path / "bin/uname", f"echo {uname}")
    for done in (command, install(tmp_path)):
        problem, remedy = done.stderr.splitlines()
        assert done.returncode == 1
        assert problem.startswith("error: kubette needs Linux")
        assert "scripts/up runs it in a container" in remedy
        assert way in remedy
    if platform == "darwin":
        assert Path(command.stderr.split()[-1]).is_file()


def repository_files() -> list[str]:
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT)
    return [name for name in os.fsdecode(listed).split("\0") if name and os.path.lexists(ROOT / name)]


@pytest.mark.needs("git")
def test_git_for_windows_checks_out_the_same_files() -> None:
    names = repository_files()
    assert [name for name in names if (ROOT / name).is_symlink()] == [], "a link would become a text file"
    command = ["git", "check-attr", "--stdin", "eol"]
    attributes = subprocess.check_output(command, input="\n".join(names), cwd=ROOT, text=True).splitlines()
    assert [line for line in attributes if not line.endswith(": eol: lf")] == []


@pytest.mark.needs("git")
def test_windows_and_macos_can_store_every_file() -> None:
    names = repository_files()
    assert [name for name in names if FORBIDDEN_ON_WINDOWS.search(name)] == []
    paths = set(names)
    for name in names:
        paths.update(map(str, Path(name).parents))
    spellings = Counter(path.casefold() for path in paths)
    assert [path for path, count in spellings.items() if count > 1] == []


def test_programs_name_the_architecture_that_they_run_on() -> None:
    program = (
        "import platform; platform.machine = lambda: 'aarch64'; import kubette.etcd.__main__ as etcd; "
        "etcd.main(['--version'])"
    )
    assert (
        "linux/arm64"
        in subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    )
    # A search is much faster if its pattern begins with plain text.
    unquoted = re.compile(r"linux/amd64(?<!`linux/amd64)")
    assert [path for path in (ROOT / "components").rglob("*.py") if unquoted.search(path.read_text())] == []


def test_a_python_that_cannot_work_is_named(tmp_path: Path) -> None:
    assert "Install Python 3.11 to 3.14" in install(tmp_path, PYTHON="/bin/false").stderr


def test_a_directory_of_the_users_is_not_cleared_for_the_environment(tmp_path: Path) -> None:
    script(tmp_path / "bin/python3.14", "echo proven")
    script(tmp_path / "checkout/.venv/mine", "true")
    assert "kubette did not make it" in install(tmp_path, PYTHON="python3.14").stderr
    assert os.listdir(tmp_path / "checkout/.venv") == ["mine"]


def test_a_read_only_checkout_is_copied_with_all_that_the_build_needs(tmp_path: Path) -> None:
    checkout = tmp_path / "checkout"
    needed = [f"{name}/file" for name in built_directories()] + ["README.md", "LICENSE"]
    for name in needed:
        script(checkout / name, "")
    install(tmp_path, PYTHON="/bin/false")  # This adds the script and the files that it reads.
    checkout.chmod(0o555)
    # In a user namespace without mapped IDs, even root cannot write to the checkout.
    environment = {"PATH": os.defpath, "HOME": str(tmp_path), "PYTHON": "/bin/false"}
    command = ["unshare", "--user", checkout / "scripts/install"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    checkout.chmod(0o755)
    assert "PYTHON=/bin/false is not a CPython" in done.stderr
    (copy,) = tmp_path.glob(".cache/kubette/*/source")
    assert [name for name in needed if not (copy / name).exists()] == []


def test_the_image_of_the_container_gets_all_that_the_build_needs() -> None:
    rules = (ROOT / ".dockerignore").read_text().splitlines()
    assert [name for name in built_directories() if f"!{name}" not in rules] == []


def test_after_a_failure_with_a_new_python_another_can_be_used(tmp_path: Path) -> None:
    for name, verdict in {"3.99": "new", "3.14": "proven"}.items():
        body = f"""case "$1 $2" in
            "-P -c") [ {verdict} = proven ] ;;
            -c*) echo {verdict} ;;
            --version*) echo Python {name} ;;
            "-m venv") mkdir -p "$4/bin" && cp "$0" "$4/bin/python" ;;
        esac"""
        script(tmp_path / f"bin/python{name}", body)
    failed = install(tmp_path, PYTHON="python3.99")
    assert "no wheel for Python 3.99 on this system yet. Install Python 3.11 to 3.14" in failed.stderr
    assert install(tmp_path, PYTHON="python3.14").returncode == 0
