"""etcdutl on the files of a stopped member.

(`snapshot`, `hashkv`, `defrag` and `backup` have their tests in test_etcd_interchange*.py, beside the real etcdctl.)
"""

from pathlib import Path

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, Done, Member
from harness.processes.ports import free_ports
from harness.samples.golden import said
from kubette.etcd.storage import bbolt

pytestmark = pytest.mark.slow

AS_36 = {"KUBETTE_ETCD_VERSION": "3.6.5"}
# Of 3.5 and 3.6 together; 3.5 has completion by cobra's own doing.
SUBCOMMANDS = (
    "backup",
    "check v2store",
    "completion bash",
    "defrag",
    "hashkv",
    "help",
    "migrate",
    "snapshot restore",
    "snapshot status",
    "version",
)


def utl(*words: str) -> Done:
    """As on a machine, where it has the commands of every release."""
    done = etcd.run(OURS, words, name="etcdutl", more={"KUBETTE_ETCD_VERSION": ""})
    return Done(done.code, said(done.stdout), said(done.stderr))


def _mark(data: Path) -> bytes | None:
    """The storage version, as the database itself has it."""
    return dict(bbolt.Database((data / "member/snap/db").read_bytes()).items(b"meta")).get(b"storageVersion")


def _set(member: Member, key: str) -> None:
    for _ in range(6):  # more than a snapshot's worth
        assert etcd.run(OURS, ["--endpoints", member.url, "put", key, "value"], more=AS_36).code == 0


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """What a member of 3.6 left, with a snapshot."""
    with etcd.serving(OURS, tmp_path / "data", free_ports(2), "--snapshot-count=5", variables=AS_36) as member:
        _set(member, "before")
    return tmp_path / "data"


def test_it_has_every_subcommand_of_upstreams() -> None:
    listed = utl("help").stdout
    assert not [each for each in SUBCOMMANDS if f"\t{each}\t" not in listed]


def test_a_directory_is_made_ready_for_another_release(data: Path) -> None:
    def migrate(version: str, *more: str) -> tuple[int, str]:
        done = utl("migrate", "--data-dir", str(data), "--target-version", version, *more)
        return done.code, done.stderr

    hashed = utl("hashkv", str(data / "member/snap/db")).stdout
    assert _mark(data) == b"3.6.0"
    for version, more, code, complaint, mark in (
        ("3.6", (), 0, "", b"3.6.0"),
        ("3.5", (), 0, "", None),
        ("3.5", (), 0, "", None),
        ("3.7", (), 1, 'Error: cannot create migration plan: version "3.7.0" is not supported', None),
        ("3.7", ("--force",), 0, "", b"3.7.0"),
        ("3.5", (), 1, 'Error: cannot create migration plan: version "3.7.0" is not supported', b"3.7.0"),
        ("3.5", ("--force",), 0, "", None),
        ("4.0", (), 1, "Error: cannot create migration plan: changing major storage version is not supported", None),
        ("3.4", (), 128, 'Error: target version "3.4" not supported. Minimal "3.5"', None),
        ("3.6.0", (), 128, 'Error: wrong target version format, expected "X.Y", got "3.6.0"', None),
        ("3.6", (), 0, "", b"3.6.0"),
        ("3.5", (), 0, "", None),
    ):
        assert (*migrate(version, *more), _mark(data)) == (code, complaint, mark), (version, more)
    assert utl("hashkv", str(data / "member/snap/db")).stdout == hashed
    # A migration changes only the storage version. The cluster's version is lowered by `etcdctl downgrade`.
    older = Member(OURS, data, *free_ports(2), variables={"KUBETTE_ETCD_VERSION": "3.5.21"})
    try:
        assert older.wait_exit() != 0
    finally:
        older.stop()
    assert "invalid downgrade; server version is lower than determined cluster version" in older.log
    with etcd.serving(OURS, data, free_ports(2), variables=AS_36) as member:
        assert etcd.run(OURS, ["--endpoints", member.url, "get", "before", "--print-value-only"]).stdout == "value\n"
    assert utl("migrate", "--data-dir", str(data)).stderr.endswith('Error: required flag(s) "target-version" not set')


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        ("snapshot restore file --bump-revision=x", 'strconv.ParseUint: parsing "x": invalid syntax'),
        (f"migrate --data-dir=none --target-version=3.{2**63}", f'parsing "{2**63}": value out of range'),
        ("migrate --data-dir=none --target-version=3.-5", "3. is not in dotted-tri format"),
    ],
)
def test_a_wrong_number_is_refused_in_upstreams_words(words: str, complaint: str) -> None:
    assert complaint in utl(*words.split()).stderr


def test_a_directory_that_is_none_is_told_so(tmp_path: Path) -> None:
    """3.4 made one and panicked."""
    missing = f"stat {tmp_path}/member/snap/db: no such file or directory"
    assert (
        utl("defrag", "--data-dir", str(tmp_path)).stderr
        == f"Error: Failed to defragment etcd data[{tmp_path}] ({missing})"
    )
    assert utl("migrate", "--data-dir", str(tmp_path), "--target-version", "3.6").stderr == f"Error: {missing}"


@pytest.mark.needs("etcd", "etcdctl")
def test_a_directory_of_3_4_is_too_old(tmp_path: Path) -> None:
    with etcd.serving(etcd.REAL, tmp_path / "data", free_ports(2)) as member:
        # It lets clients in before it has made its database.
        assert (
            etcd.run(
                etcd.REAL, ["--endpoints", member.url, "--dial-timeout=30s", "--command-timeout=30s", "get", "x"]
            ).code
            == 0
        )
    done = utl("migrate", "--data-dir", str(tmp_path / "data"), "--target-version", "3.6")
    assert (done.code, done.stderr) == (1, "Error: missing term information")


def test_keys_of_the_v2_api_are_found(data: Path) -> None:
    done = utl("check", "v2store", "--data-dir", str(data))
    assert (done.code, done.stdout) == (0, "No custom content found in v2store.")
    assert "the real etcdutl 3.6 has no command `check`" in done.stderr
    without_release = {"KUBETTE_ETCD_VERSION": ""}
    with etcd.serving(OURS, data, free_ports(2), "--snapshot-count=5", variables=without_release) as member:
        assert etcd.run(OURS, ["--endpoints", member.url, "set", "/a", "1"], api="2").code == 0
        _set(member, "after")
    done = utl("check", "v2store", "--data-dir", str(data))
    assert (done.code, done.stderr.splitlines()[-1]) == (1, "Error: detected custom content in v2store")
