"""A machine's packages: the stories of testdata/*.story are sessions at its shell, output included (the texts were
compared with apt 2.6 and a repository).
"""

import contextlib
import io
import itertools
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.component_base import version
from kubette.machines.packages import apt, debian_version, fetch, new_machine, repository
from kubette.machines.packages.database import Database
from kubette.machines.packages.sources import SourcesError

HOLD_LOCK = (
    "import fcntl, sys; f = open(sys.argv[1], 'w'); fcntl.lockf(f, fcntl.LOCK_EX); print('held', flush=True); input()"
)
STORIES = sorted((Path(__file__).parent / "testdata").glob("*.story"))


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    """A new machine of v1.30.0."""
    for path, (text, _) in new_machine.files("v1.30.0", "amd64").items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    return tmp_path


def run(machine: Path, line: str, monkeypatch: pytest.MonkeyPatch) -> str:
    """What a command prints (both streams), and its exit status when it is not 0.

    `cat`, `rm` and `echo > FILE` act on the machine's files; `<<< TEXT` is typed.
    """
    command, _, answer = line.partition(" <<< ")
    words = shlex.split(command)
    if words[0] == "cat":
        return "".join((machine / path.lstrip("/")).read_text() for path in words[1:])
    if words[0] == "rm":
        (machine / words[1].lstrip("/")).unlink()
        return ""
    if words[0] == "echo":  # echo TEXT > FILE
        (machine / words[3].lstrip("/")).write_text(words[1] + "\n")
        return ""
    output = io.StringIO()
    monkeypatch.setattr("sys.stdin", io.StringIO(answer + "\n" if answer else ""))
    # the host's
    monkeypatch.setattr(
        "kubette.machines.packages.apt.shutil.which", lambda name: f"/usr/bin/{name}" if name == "curl" else None
    )
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        code = apt.main(words[0], words[1:], machine)
    return output.getvalue() + (f"[exit status {code}]\n" if code else "")


@pytest.mark.parametrize("story", STORIES, ids=lambda path: path.stem)
def test_story(story: Path, machine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # the story's list is of amd64
    monkeypatch.setattr("kubette.machines.packages.apt.os.uname", lambda: type("uname", (), {"machine": "x86_64"}))
    monkeypatch.setattr(fetch, "SYSTEM_CLOCK", type("clock", (), {"monotonic": staticmethod(lambda: 0.0)}))
    told = [line for line in story.read_text().splitlines() if line.startswith("$ ")]
    heading = story.read_text().partition("$ ")[0]
    happened = heading + "".join(f"{line}\n{run(machine, line[2:], monkeypatch)}" for line in told)
    assert happened == story.read_text()


def test_installed_packages_decide_which_release_a_program_runs_as(
    machine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = str(machine / version.RELEASES_DIRECTORY.lstrip("/"))
    run(
        machine,
        (
            "echo 'deb [trusted=yes] https://pkgs.k8s.io/core:/prerelease:/v1.31/deb/ /' > "
            "/etc/apt/sources.list.d/kubernetes.list"
        ),
        monkeypatch,
    )
    run(machine, "apt-get update", monkeypatch)
    assert run(machine, "apt-get install -qq kubelet=1.31.0~beta.0-1.1", monkeypatch).endswith(
        "Setting up kubelet (1.31.0~beta.0-1.1) ...\n"
    )
    installed = {name: version.installed(name, folder) for name in ("kubelet", "kubeadm", "kube-proxy")}
    assert installed == {"kubelet": "v1.31.0-beta.0", "kubeadm": "v1.30.0", "kube-proxy": "v1.30.0"}
    assert repository.RELEASES_DIRECTORY == version.RELEASES_DIRECTORY


def test_one_process_at_a_time_changes_packages(machine: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # A POSIX lock is a process's own: the other one has to be another process.
    holder = subprocess.Popen(
        [sys.executable, "-c", HOLD_LOCK, machine / "var/lib/dpkg/lock-frontend"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    with holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        said = run(machine, "apt-get install -y kubeadm=1.30.6-1.1", monkeypatch)
        holder.communicate(b"\n")
    assert f"E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process {holder.pid}\n" in said
    assert run(machine, "apt-get install -y kubeadm=1.30.6-1.1", monkeypatch).endswith(
        "Setting up kubeadm (1.30.6-1.1) ...\n"
    )


def test_an_installation_that_was_interrupted_is_mended_by_the_next(
    machine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(Database, "_record", lambda *_: (_ for _ in ()).throw(KeyboardInterrupt))
        assert run(machine, "apt-get install -y kubeadm=1.30.6-1.1", monkeypatch).endswith("[exit status 130]\n")
    assert "kubeadm/unknown,now 1.30.0-1.1 amd64" in run(machine, "apt list -a kubeadm", monkeypatch)
    assert "Setting up kubeadm (1.30.6-1.1)" in run(machine, "apt-get install -y kubeadm=1.30.6-1.1", monkeypatch)


def test_versions_are_in_debians_order() -> None:
    ascending = [
        "1.30.14-1.1",
        "1.31.0~alpha.1-1.1",
        "1.31.0~rc.1-1.1",
        "1.31.0-1.1",
        "1.31.0-2.1",
        "1.31.2-1.1",
        "1.31.10-1.1",
        "1:0.1",
    ]
    assert sorted({*ascending}, key=debian_version.key) == ascending
    if shutil.which("dpkg"):
        for older, newer in itertools.pairwise(ascending):
            assert subprocess.run(["dpkg", "--compare-versions", older, "lt", newer]).returncode == 0


@pytest.mark.parametrize(
    ("number", "text"),
    [
        (0, "0 B"),
        (9999, "9999 B"),
        (17000, "17.0 kB"),
        (99_950, "100.0 kB"),
        (123_456, "123 kB"),
        (12_345_678, "12.3 MB"),
    ],
)
def test_sizes_are_written_as_apt_writes_them(number: int, text: str) -> None:
    assert fetch.size(number) == text


MALFORMED = {
    "a.list": {
        "deb": "Malformed line 1 in source list {} (type)",
        "dep https://a /": "Type 'dep' is not known on line 1 in source list {}",
        "deb nonsense /": "Malformed entry 1 in list file {} (URI parse)",
        "# c\ndeb https://a": "Malformed entry 2 in list file {} (Suite)",
        "deb https://a x": "Malformed entry 1 in list file {} (Component)",
        "deb https://a / main": "Malformed entry 1 in list file {} (absolute Suite Component)",
        "deb [signed-by=/k] https://a": "Malformed entry 1 in list file {} (Suite)",
        "deb [signed-by=/k]https://a /": "Malformed entry 1 in list file {} ([option] too short)",
        "deb [signed-by] https://a /": "Malformed entry 1 in list file {} ([option] not assignment)",
    },
    "a.sources": {
        "deb https://a /": "Malformed stanza 1 in source list {} (type)",
        "garbage": "Unable to parse package file {} (1)",
        "Types: dep\nURIs: https://a\nSuites: /": "Type 'dep' is not known on stanza 1 in source list {}",
        "Types: deb\nSuites: /": "Malformed entry 1 in sources file {} (URI)",
        "Types: deb\nURIs: https://a": "Malformed entry 1 in sources file {} (Suite)",
        "Types: deb\nURIs: https://a\nSuites: x": "Malformed entry 1 in sources file {} (Component)",
        "types: deb\nURIs: https://a\nSuites: /\nComponents: x": (
            "Malformed entry 1 in sources file {} (absolute Suite Component)"
        ),
    },
}


@pytest.mark.parametrize(("name", "text"), [(name, text) for name, texts in MALFORMED.items() for text in texts])
def test_a_malformed_source_is_named(tmp_path: Path, name: str, text: str) -> None:
    file = tmp_path / "etc/apt/sources.list.d" / name
    file.parent.mkdir(parents=True)
    file.write_text(f"{text}\n")
    with pytest.raises(SourcesError) as raised:
        Database(tmp_path).sources()
    assert str(raised.value) == MALFORMED[name][text].format(f"/etc/apt/sources.list.d/{name}")
    if apt_get := shutil.which("apt-get"):
        options = [
            f"-oDir::Etc::{key}={value}" for key, value in (("sourcelist", "/dev/null"), ("sourceparts", file.parent))
        ]
        said = subprocess.run([apt_get, "indextargets", *options], capture_output=True, text=True, check=False).stderr
        assert f"E: {MALFORMED[name][text].format(file)}\n" in said


def test_what_is_no_source_by_its_name_is_told_except_for_backups(tmp_path: Path) -> None:
    folder = tmp_path / "etc/apt/sources.list.d"
    folder.mkdir(parents=True)
    for name in ("a.list.bak", "b.list~", "c", "d.list.txt", ".e.list", "f g.list", "h.sources.save"):
        (folder / name).write_text("deb https://a /\n")
    (folder / "i.sources").write_text("Types: deb\nURIs: https://a\nSuites: /\nEnabled: no\n")
    assert (Database(tmp_path).sources(), Database(tmp_path).notices()) == (
        [],
        [
            "N: Ignoring file 'c' in directory '/etc/apt/sources.list.d/' as it has no filename extension",
            (
                "N: Ignoring file 'd.list.txt' in directory '/etc/apt/sources.list.d/' as it has an invalid "
                "filename extension"
            ),
        ],
    )


def test_an_embedded_key_signs_its_source(tmp_path: Path) -> None:
    folder = tmp_path / "etc/apt/sources.list.d"
    folder.mkdir(parents=True)
    key = "Signed-By:\n -----BEGIN PGP PUBLIC KEY BLOCK-----\n .\n mDMEYCQjIxYJ\n -----END PGP PUBLIC KEY BLOCK-----\n"
    (folder / "a.sources").write_text(f"Types: deb\nURIs: https://a\nSuites: /\n{key}")
    database = Database(tmp_path)
    assert [database.has_keyring(each) for each in database.sources()] == [True]
