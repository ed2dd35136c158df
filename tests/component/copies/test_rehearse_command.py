"""The command `kubette rehearse`: its exit codes and its reports, the job `restore`, and what it leaves behind."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

import kubette
from harness.documents import github_action
from harness.processes.eventually import eventually
from harness.samples import cluster_files as files
from harness.samples import nights
from harness.samples.nights import command, found
from harness.samples.originals import Original, pod_spec

DOWN = "down:deployment/default/single"


@pytest.fixture
def dump(tmp_path):
    original = nights.cluster()
    original.deployment("single", ["a"])
    original.deployment("web", ["a", "b", "c"])
    return nights.dumped(original, tmp_path / "dump.json")


def test_the_first_line_is_the_verdict_and_a_finding_can_be_accepted(dump, tmp_path) -> None:
    home = tmp_path / "home"
    home.mkdir()
    environment = {"PATH": os.defpath, "HOME": str(home), "TMPDIR": str(home)}
    failed = command("drain", "--from", dump, "a", "b", f"--html={tmp_path}/night.html", env=environment, cwd=home)
    assert (failed.returncode, failed.stdout.splitlines()[0]) == (1, "Draining 2 nodes would fail: 1 problem.")
    assert f"✗ {DOWN}  [a" in failed.stdout
    assert not list(home.iterdir())
    page = (tmp_path / "night.html").read_text()
    assert page.count("<th>deployment/default/") == 2
    passed = command("drain", "--from=-", "a", "b", "--accept", DOWN, "-o", "json", input=dump.read_text())
    report = json.loads(passed.stdout)
    assert (passed.returncode, report["verdict"], report["accepted"][0]["name"]) == (0, "works", DOWN)


def test_the_same_input_gives_the_same_night(dump) -> None:
    first, second = (kubette.rehearse("drain", dump) for _ in range(2))
    assert (first.waves, first.findings) == (second.waves, second.findings)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("", "expected 'kubette rehearse upgrade|drain|outage|restore"),
        ("reboot --from DUMP", 'cannot rehearse "reboot": the jobs are upgrade, drain, outage, restore'),
        ("drain", "give a backup or a dump with --from"),
        ("drain --from DUMP --zone a", "cannot rehearse drain with --zone"),
        ("restore --from DUMP a", "cannot rehearse restore with the names of nodes"),
        ("drain --from DUMP --at-once 0", "cannot drain 0 nodes at once"),
        ("outage --from DUMP --zone a b", "both a zone and some nodes"),
        ("upgrade --from DUMP --to 1.99", 'invalid argument "1.99" for "--to" flag'),
        ("drain --from DUMP d", 'cannot find node "d": the input has a, b, c'),
        ("outage --from DUMP --zone d", 'cannot find zone "d": the input has a, b, c'),
        ("drain --from /nowhere.db", "cannot read /nowhere.db"),
        ("restore --from DUMP --html /nowhere/x.html", "cannot write the report /nowhere/x.html"),
    ],
)
def test_an_error_decides_nothing(dump, line: str, error: str) -> None:
    done = command(*line.replace("DUMP", str(dump)).split())
    assert done.returncode == 2
    assert error in done.stderr


def test_an_upgrade_goes_to_the_next_release_unless_told_otherwise(dump) -> None:
    assert kubette.rehearse("upgrade", dump).subject.startswith("The upgrade from v1.34.2 to v1.35.")
    steps = kubette.rehearse("upgrade", dump, to="1.36").steps
    assert [step[:5] for step in steps if step.startswith("1.")] == ["1.35:", "1.35:", "1.36:", "1.36:"]


def test_a_restore_lists_what_it_would_change_without_a_secrets_values(tmp_path) -> None:
    original = nights.cluster()
    for name in ("changed", "deleted", "same"):
        original.add("v1", "Secret", name, data={"key": "b2xk"})
    backup = nights.dumped(original, tmp_path / "yesterday.json")
    original.named("Secret", "changed")["data"]["key"] = "bmV3"
    original.named("Secret", "deleted")["metadata"]["name"] = "created"
    original.named("Secret", "same")["metadata"]["managedFields"] = [{"manager": "kubectl", "operation": "Update"}]
    today = nights.dumped(original, tmp_path / "today.json")
    done = command("restore", "--from", backup, "--over", today, "-o", "json")
    report = json.loads(done.stdout)
    assert done.returncode == 0
    assert report["changes"] == {
        "lost": ["secrets default/created"],
        "reverted": ["secrets default/changed"],
        "returned": ["secrets default/deleted"],
    }
    assert "no-volumes:persistentvolumes" in done.stdout
    assert "as of 2024-06-01T12:00:00Z" in done.stdout
    assert "b2xk" not in done.stdout
    original.named("Namespace", "kube-system")["metadata"]["uid"] = "another"
    other = kubette.rehearse("restore", backup, over=nights.dumped(original, today))
    assert set(found(other, "fails")) == {"other-cluster:backup"}


def test_the_backups_key_opens_the_later_snapshot_too_even_if_it_comes_through_a_pipe(tmp_path) -> None:
    for file, name in (("yesterday.db", "old"), ("today.db", "new")):
        sealed = files.encrypted("aescbc", f"/registry/secrets/shop/{name}", json.dumps(files.secret(name)).encode())
        (tmp_path / file).write_bytes(files.snapshot([("/registry/minions/n", files.node("n")), sealed]))
    words = ["restore", "--from=yesterday.db", "--over=today.db", "-o", "json"]
    right_key = files.encryption_configuration("aescbc").decode()
    opened = command(*words, "--from=-", cwd=tmp_path, input=right_key)
    assert opened.returncode == 0, opened.stderr
    changes = {"lost": ["secrets shop/new"], "reverted": [], "returned": ["secrets shop/old"]}
    assert json.loads(opened.stdout)["changes"] == changes
    wrong_key = files.encryption_configuration("aescbc", b"x" * 32).decode()
    assert command(*words, "--from=-", cwd=tmp_path, input=wrong_key).returncode == 1
    assert command(*words, cwd=tmp_path).returncode == 2


def test_a_backup_that_is_cut_off_or_partial_would_not_restore(dump) -> None:
    text = dump.read_text()
    dump.write_text(text[: len(text) // 2])
    assert set(found(kubette.rehearse("restore", dump), "fails")) == {"unreadable:backup"}
    dump.write_text(text.replace('"exitCode": 0', '"exitCode": 1'))
    assert "partial-dump:dump.json" in found(kubette.rehearse("restore", dump), "fails")


@pytest.mark.parametrize("which", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_rehearsal_leaves_no_process(tmp_path, which: signal.Signals) -> None:
    original = nights.cluster(" ".join(f"{zone}1" for zone in "abcdefghijklmnopqrstuvwxyz"))
    original.deployment("web", ["a1"], spec=pod_spec())
    line = [nights.KUBETTE, "rehearse", "outage", "--from", nights.dumped(original, tmp_path / "dump.json")]
    with subprocess.Popen(line, stderr=subprocess.PIPE, text=True) as process:
        family = eventually(lambda: psutil.Process(process.pid).children(recursive=True), lambda seen: len(seen) == 2)
        process.send_signal(which)
        assert "Traceback" not in process.stderr.read()
    assert process.returncode == (-which if which == signal.SIGKILL else 130)
    assert not [one for one in psutil.wait_procs(family, 10)[1] if one.status() != psutil.STATUS_ZOMBIE]


def test_the_action_fails_with_the_verdict_and_puts_the_report_into_the_summary(dump, tmp_path) -> None:
    done = github_action.run(tmp_path, Path(sys.prefix), os.environ, rehearse=f"drain\n--from {dump} a")
    assert done.returncode == 1
    assert (
        (tmp_path / "summary.md").read_text().startswith(f"    Draining a would fail: 1 problem.\n    \n    ✗ {DOWN}")
    )
    mixed = github_action.run(tmp_path, Path(sys.prefix), os.environ, rehearse="drain", args="--workers 1")
    assert "cannot be combined" in mixed.stdout


def test_helms_releases_are_a_doubt_only_if_the_dump_may_have_left_them_out(tmp_path) -> None:
    original = Original("v1.31.2")
    original.node("a")
    partial = kubette.rehearse("upgrade", original.write(tmp_path / "partial.json"))
    assert "unseen:helm" in found(partial, "undecided")
    whole = kubette.rehearse("upgrade", nights.dumped(original, tmp_path / "whole.json"))
    assert "unseen:helm" not in found(whole, "undecided", "note")
