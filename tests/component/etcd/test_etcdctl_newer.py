"""What etcdctl has learnt since 3.4. There is no real one of these releases to compare with: the words are those of
upstream's source.

Which commands and flags there are is what the release says; that a 3.4 has none of these, test_etcdctl_every_subcommand
sees by its help.
"""

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, Done, Member
from harness.processes.ports import free_ports

pytestmark = pytest.mark.slow
AS_36 = {"KUBETTE_ETCD_VERSION": "3.6.5"}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    data = tmp_path_factory.mktemp("etcd") / "data"
    with etcd.serving(OURS, data, free_ports(2), "--watch-progress-notify-interval=50ms", variables=AS_36) as member:
        yield member


def ctl(server: Member, *words: str) -> Done:
    return etcd.run(OURS, ["--endpoints", server.url, *words], more=AS_36)


def test_keys_are_counted_and_chosen_by_revision(server: Member) -> None:
    for key in ("a", "b", "a"):
        ctl(server, "put", f"n/{key}", "1")
    fields = ctl(server, "get", "n/", "--prefix", "--count-only", "-w", "fields").stdout
    assert ('"Count" : 2' in fields, '"Key"' in fields) == (True, False)
    assert ctl(server, "get", "n/", "--prefix", "--count-only") == Done(
        128, "", "Error: --count-only is only for `--write-out=fields`\n"
    )
    assert ctl(server, "get", "n/", "--keys-only", "--count-only").code == 128
    pairs = json.loads(ctl(server, "get", "n/", "--prefix", "-w", "json").stdout)["kvs"]
    revision = {pair["key"]: pair for pair in pairs}["bi9h"]["mod_revision"]  # n/a
    for flag, found in (
        ("--min-mod-rev", "n/a\n"),
        ("--max-create-rev", "n/a\nn/b\n"),
        ("--max-mod-rev", "n/a\nn/b\n"),
        ("--min-create-rev", ""),
    ):
        said = ctl(server, "get", "n/", "--prefix", "--keys-only", f"{flag}={revision}").stdout
        assert said.replace("\n\n", "\n") == found, flag


def test_a_range_is_deleted_after_a_second_thought_or_at_once(server: Member) -> None:
    ctl(server, "put", "r/1", "1")
    assert ctl(server, "del", "r/0", "r/9", "--range") == Done(0, "1\n", "")
    assert ctl(server, "del", "r/0", "r/9").stderr.startswith('Warning: Keys between "r/0" and "r/9" will be deleted.')


def test_the_status_of_authentication_and_of_a_downgrade(server: Member) -> None:
    assert ctl(server, "auth", "status").stdout == "Authentication Status: false\nAuthRevision: 1\n"
    assert ctl(server, "downgrade", "validate", "3.5").stdout == "Downgrade validate success, cluster version 3.6\n"
    assert ctl(server, "downgrade", "validate") == Done(128, "", "Error: TARGET_VERSION not provided\n")
    assert ctl(server, "downgrade", "enable", "3.4").code == 1
    refused = ctl(server, "downgrade", "cancel")
    assert (refused.code, refused.stderr.splitlines()[-1]) == (1, "Error: etcdserver: no inflight downgrade job")


def test_endpoints_tell_more(server: Member) -> None:
    table = ctl(server, "endpoint", "status", "-w", "table").stdout
    heads, row = (
        [cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines() if line.startswith("|")
    )
    assert heads[3:8] == ["STORAGE VERSION", "DB SIZE", "IN USE", "PERCENTAGE NOT IN USE", "QUOTA"]
    assert heads[-2:] == ["DOWNGRADE TARGET VERSION", "DOWNGRADE ENABLED"]
    assert (row[2:4], row[7], row[8], row[-1]) == (["3.6.5", "3.6.0"], "2.1 GB", "true", "false")
    (status,) = json.loads(ctl(server, "endpoint", "status", "-w", "json").stdout)
    assert (status["Status"]["storageVersion"], status["Status"]["dbSizeQuota"]) == ("3.6.0", 2 << 30)
    assert '"StorageVersion" : "3.6.0"' in ctl(server, "endpoint", "status", "-w", "fields").stdout
    assert len(ctl(server, "endpoint", "hashkv").stdout.split(", ")) == 3
    assert ctl(server, "member", "list", "--consistency=s").stdout == ctl(server, "member", "list").stdout != ""


def test_a_member_with_an_alarm_is_not_healthy(server: Member) -> None:
    (member,) = json.loads(ctl(server, "member", "list", "-w", "json").stdout)["members"]
    gateway = [
        "curl",
        "-s",
        f"{server.url}/v3/maintenance/alarm",
        "-d",
        json.dumps({"action": "ACTIVATE", "memberID": str(member["ID"]), "alarm": "NOSPACE"}),
    ]
    subprocess.run(gateway, check=True, capture_output=True)
    sick = ctl(server, "endpoint", "health")
    assert (sick.code, "Active Alarm(s): NOSPACE" in sick.stderr) == (1, True)
    ctl(server, "alarm", "disarm")
    well = ctl(server, "endpoint", "health")
    assert (well.code, "is healthy: successfully committed proposal" in well.stdout, well.stderr) == (0, True, "")


def test_answers_have_a_limit_and_quiet_watches_tell_how_far_they_are(server: Member) -> None:
    ctl(server, "put", "big", "x" * 2000)
    assert (
        "desc = grpc: received message larger than max (" in ctl(server, "get", "big", "--max-recv-bytes=1000").stderr
    )
    assert (
        "desc = trying to send message larger than max ("
        in ctl(server, "put", "big", "x" * 2000, "--max-request-bytes=1000").stderr
    )
    command = [*etcd.program(OURS, "etcdctl"), "--endpoints", server.url, "watch", "nothing", "--progress-notify"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=etcd.environment(AS_36)) as process:
        assert process.stdout is not None
        assert re.fullmatch(r"progress notify: \d+\n", process.stdout.readline())
        process.terminate()


def test_a_mirror_may_begin_later(server: Member) -> None:
    ctl(server, "put", "from/old", "1")
    revision = json.loads(ctl(server, "put", "from/new", "1", "-w", "json").stdout)["header"]["revision"]
    words = ["make-mirror", "--prefix=from/", "--dest-prefix=to/", f"--rev={revision}", "--max-txn-ops=1", server.url]
    with subprocess.Popen(
        [*etcd.program(OURS, "etcdctl"), "--endpoints", server.url, *words], env=etcd.environment(AS_36)
    ) as process:
        watch = [*etcd.program(OURS, "etcdctl"), "--endpoints", server.url, "watch", "to/", "--prefix", "--rev=1"]
        with subprocess.Popen(watch, stdout=subprocess.PIPE, text=True, env=etcd.environment(AS_36)) as seen:
            assert seen.stdout is not None
            assert [seen.stdout.readline() for _ in range(3)] == ["PUT\n", "to/new\n", "1\n"]
            seen.terminate()
        process.terminate()


def test_a_snapshot_says_which_release_it_is_for(server: Member, tmp_path: Path) -> None:
    file = str(tmp_path / "snapshot.db")
    assert ctl(server, "snapshot", "save", file).stdout == f"Snapshot saved at {file}\nServer version 3.6.0\n"
    for key in ("s/1", "s/2"):
        ctl(server, "put", key, "1")
    ctl(server, "del", "s/1")
    ctl(server, "snapshot", "save", file)
    keys = len(ctl(server, "get", "", "--from-key", "--keys-only").stdout.split())
    status = json.loads(etcd.run(OURS, ["snapshot", "status", file, "-w", "json"], name="etcdutl", more=AS_36).stdout)
    assert (status["totalKey"], status["version"]) == (keys, "3.6.0")
    assert etcd.run(OURS, ["snapshot", "status", file], name="etcdutl", more=AS_36).stdout.endswith(", 3.6.0\n")


def interrupt_another_thread(process: subprocess.Popen[str]) -> None:
    """The kernel may give a process's signal to any thread. It prefers the thread whose id was named."""
    threads = psutil.Process(process.pid).threads()
    others = [thread.id for thread in threads if thread.id != process.pid]
    os.kill(max(others), signal.SIGINT)


@pytest.mark.parametrize("words", [["lock", "held"], ["elect", "held", "me"]], ids=["lock", "elect"])
def test_what_is_held_is_given_back_whichever_thread_takes_the_interrupt(server: Member, words: list[str]) -> None:
    command = [*etcd.program(OURS, "etcdctl"), "--endpoints", server.url, *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=etcd.environment(AS_36)) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline().startswith("held/")
            assert ctl(server, "get", "held/", "--prefix").stdout
            interrupt_another_thread(process)
            assert process.wait(timeout=20) == 0
        finally:
            process.kill()
    assert ctl(server, "get", "held/", "--prefix").stdout == ""


def test_a_check_that_is_interrupted_deletes_its_keys(server: Member) -> None:
    command = [*etcd.program(OURS, "etcdctl"), "--endpoints", server.url, "check", "perf", "--prefix=/interrupted/"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, env=etcd.environment(AS_36)
    ) as process:
        while not ctl(server, "get", "/interrupted/", "--prefix", "--limit=1").stdout:
            assert process.poll() is None
        interrupt_another_thread(process)
        assert process.communicate(timeout=20)[0].splitlines()[-1] in ("PASS", "FAIL")
    assert ctl(server, "get", "/interrupted/", "--prefix").stdout == ""


def test_a_watch_survives_its_server(tmp_path: Path) -> None:
    ports = free_ports(2)
    with etcd.serving(OURS, tmp_path / "data", ports, variables=AS_36) as first:
        command = [*etcd.program(OURS, "etcdctl"), "--endpoints", first.url, "watch", "k", "--rev=1"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=etcd.environment(AS_36)) as process:
            assert process.stdout is not None
            for value in ("1", "2"):
                assert ctl(first, "put", "k", value).code == 0
            assert [process.stdout.readline() for _ in range(6)] == ["PUT\n", "k\n", "1\n", "PUT\n", "k\n", "2\n"]
            first.kill()
            with etcd.serving(OURS, tmp_path / "data", ports, variables=AS_36) as second:
                assert ctl(second, "put", "k", "3").code == 0
                assert [process.stdout.readline() for _ in range(3)] == ["PUT\n", "k\n", "3\n"]
                process.terminate()


def test_a_transaction_prints_json_with_the_names_of_its_fields(server: Member) -> None:
    done = etcd.run(OURS, ["--endpoints", server.url, "txn", "-w", "json"], stdin=b"\nput t 1\nget t\n\n\n", more=AS_36)
    responses = json.loads(done.stdout)["responses"]
    assert [list(each["Response"]) for each in responses] == [["response_put"], ["response_range"]]


def test_an_administrator_maintains_a_cluster_with_authentication(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with etcd.serving(OURS, data, free_ports(2), "--bcrypt-cost=4", variables=AS_36) as member:
        assert ctl(member, "user", "add", "root:secret").code == 0
        assert ctl(member, "auth", "enable").code == 0
        root = "--user=root:secret"
        for command in ("health", "status", "hashkv"):
            assert member.url in ctl(member, root, "endpoint", command, "--cluster").stdout
        assert f"member[{member.url}]. took " in ctl(member, root, "defrag", "--cluster").stdout
        urls = f"--peer-urls=http://127.0.0.1:{free_ports(1)[0]}"
        assert " added as learner to cluster " in ctl(member, root, "member", "add", "m1", "--learner", urls).stdout
    done = etcd.run(OURS, ["defrag", f"--data-dir={data}"], name="etcdutl", more=AS_36)
    assert '\tfinished defragmenting directory\t{"path": ' in done.stderr
    done = etcd.run(OURS, ["snapshot", "restore", "any.db", f"--data-dir={data}"], name="etcdutl", more=AS_36)
    assert done.stderr == f'Error: data-dir "{data}" not empty or could not be read\n'


@pytest.mark.needs("openssl")
def test_a_certificate_serves_as_the_public_key_for_tokens(tmp_path: Path) -> None:
    create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=tokens -keyout key -out cert"
    subprocess.run(create.split(), cwd=tmp_path, check=True, capture_output=True)
    tokens = f"--auth-token=jwt,pub-key={tmp_path}/cert,priv-key={tmp_path}/key,sign-method=RS256"
    with etcd.serving(OURS, tmp_path / "data", free_ports(2), "--bcrypt-cost=4", tokens, variables=AS_36) as member:
        assert ctl(member, "user", "add", "root:secret").code == 0
        assert ctl(member, "auth", "enable").code == 0
        assert ctl(member, "--user=root:secret", "--command-timeout=30s", "put", "a", "b").stdout == "OK\n"
