"""What the program makes of its flags, its environment and its configuration file, and how it logs."""

import asyncio
import json
import operator
import os
from types import SimpleNamespace

import pytest

from kubette.component_base import logs, run
from kubette.component_base.cli.flags import FlagError
from kubette.etcd import app, bootstrap, compactor, zap_log
from kubette.etcd.__main__ import FLAGS, main
from kubette.etcd.options import config, config_sources
from kubette.etcd_api import rpc_pb2
from kubette.raft.log import LogLost

REFUSED = {
    "--heartbeat-interval=0": "--heartbeat-interval must be >0",
    "--election-timeout=0": "--election-timeout must be >0",
    "--election-timeout=499": "at least as 5 times",
    "--election-timeout=50001": "is too long",
    "--initial-cluster-state=old": "old",
    "--logger=capnslog": "is removed",
    "--logger=other": "unknown logger",
    "--log-level=loud": "unrecognized level",
    "--log-format=xml": "unknown log format",
    "--log-outputs=systemd/journal": "not supported as a log output",
    "--log-outputs=default,stdout": "multi logoutput",
    "--metrics=all": "unknown metrics level",
    "--auto-compaction-mode=": "undefined auto-compaction-mode",
    "--auto-compaction-mode=daily": "unknown auto-compaction-mode",
    "--auto-compaction-retention=soon": "error parsing",
    "--auto-compaction-mode=revision --auto-compaction-retention=1h": "no number of revisions",
    "--bcrypt-cost=3": "between 4 and 31",
    "--bcrypt-cost=32": "between 4 and 31",
    "--compact-hash-check-time=0s": "must be >0",
    "--watch-progress-notify-interval=0s": "must be >0",
    "--peer-auto-tls --self-signed-cert-validity=0": "selfSignedCertValidity",
    "--listen-peer-urls=http://a.test:1": "expected IP",
    "--listen-client-urls=http://127.0.0.1:1": "--advertise-client-urls is required",
    "--listen-client-http-urls=https://127.0.0.1:1 --cert-file=a": "must be provided for client url",
    "--listen-metrics-urls=https://127.0.0.1:1": "must be provided for metrics",
    "--feature-gates=Magic=true": "unrecognized feature gate",
    "--feature-gates=CompactHashCheck=maybe": "invalid value",
    "--feature-gates=LeaseCheckpoint=true": "leases are not checkpointed",
    "--feature-gates=InitialCorruptCheck=true --experimental-initial-corrupt-check": "cannot specify both",
    "--peer-client-cert-file=a": "both be present or both absent",
    "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b": "mutually exclusive",
    "--tls-max-version=TLS1.1": "unexpected TLS version",
    "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2": "greater than max version",
    "--tls-min-version=TLS1.3 --cipher-suites=TLS_AES_128_GCM_SHA256": "cannot be configured",
    "--cipher-suites=ROT13": "ROT13",
}
MEANINGS = {
    "--name=a": {"data_dir": "a.etcd", "wal_dir": "a.etcd/member/wal", "fsync": True, "initial_corrupt_check": False},
    "--election-timeout=500": {"election_ticks": 5, "min_lease_ttl_s": 1, "compact_hash_check_s": 0},
    "--snapshot-count=7 --snapshot-catchup-entries=8": {"snapshot_count": 7, "catch_up_entries": 8},
    "--auth-token-ttl=0 --self-signed-cert-validity=0": {"token_ttl_s": 300},
    "--auto-compaction-retention=2": {"compact_retention": 7200, "compact_by_revision": False},
    "--auto-compaction-retention=2m": {"compact_retention": 120},
    "--auto-compaction-mode=revision --auto-compaction-retention=2": {"compact_retention": 2},
    "--experimental-max-learners=3": {"max_learners": 3},
    "--experimental-initial-corrupt-check --feature-gates=LeaseCheckpoint=false": {"initial_corrupt_check": True},
    "--experimental-compact-hash-check-enabled": {"compact_hash_check_s": 60},
    "--tls-min-version=TLS1.2 --tls-max-version=TLS1.2": {"peer_tls.max_version": "TLS1.2"},
    "--log-outputs=stderr,stdout": {"logging.outputs": ("stderr", "stdout")},
    "--log-outputs=default": {"logging.outputs": ("default",)},
}


def checked(line):
    return config.check(FLAGS.parse(line.split()))


@pytest.fixture(autouse=True)
def restored_logging():
    yield
    logs.set_sink(None)
    logs.set_verbosity(0)


@pytest.fixture
def served(monkeypatch):
    """The configurations with which `main` would have started a member."""
    found = []

    async def serve(settings, version):
        found.append(settings)

    monkeypatch.setattr(app, "serve", serve)
    monkeypatch.setattr(run, "set_title", lambda *_: None)
    for name in [name for name in os.environ if name.startswith("ETCD_")]:
        monkeypatch.delenv(name)
    return found


def test_wrong_flags_are_refused():
    for line, message in REFUSED.items():
        with pytest.raises(FlagError, match=message):
            pytest.fail(f"{line} gave {checked(line)}")


def test_flags_have_their_meaning():
    for line, expected in MEANINGS.items():
        assert {name: operator.attrgetter(name)(checked(line)) for name in expected} == expected, line


def test_a_file_means_what_the_flags_of_the_same_names_mean():
    document = {
        "name": True,
        "wal-dir": None,
        "pre-vote": False,
        "max-txn-ops": 7,
        "corrupt-check-time": 2_000_000_000,
        "experimental-max-learners": 2,
        "log-outputs": ["stderr", "stdout"],
        "client-transport-security": {"cert-file": "a", "allowed-hostname": "b", "allowed-cn": None},
        "peer-transport-security": {"auto-tls": True, "allowed-cn": ["c", "d"]},
    }
    assert config.check(config_sources.from_file(FLAGS, document)) == checked(
        "--name=true --pre-vote=false --max-txn-ops=7 --corrupt-check-time=2s --max-learners=2 --cert-file=a "
        "--log-outputs=stderr,stdout --client-cert-allowed-hostname=b --peer-auto-tls --peer-cert-allowed-cn=c,d"
    )
    for empty in (None, {"peer-transport-security": None}):
        assert config.check(config_sources.from_file(FLAGS, empty)) == checked("")


def test_a_wrong_file_is_refused():
    for document, message in (
        ([], "cannot unmarshal"),
        ({"pre-vote": "true"}, "type bool"),
        ({"max-txn-ops": "7"}, "type uint"),
        ({"corrupt-check-time": "2s"}, "time.Duration"),
        ({"corrupt-check-time": True}, "time.Duration"),
        ({"peer-transport-security": []}, "invalid peer-transport-security"),
        ({"peer-transport-security": {"auto-tls": 1}}, "for peer-transport-security.auto-tls"),
    ):
        with pytest.raises(FlagError, match=message):
            config_sources.from_file(FLAGS, document)


def test_the_environment_completes_the_flags_and_a_file_replaces_both(served, monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("ETCD_EXPERIMENTAL_MAX_LEARNERS", "3")
    monkeypatch.setenv("ETCD_NMAE", "b")
    assert main(["--name=a", "--feature-gates=AllBeta=true", "--log-outputs=stdout"]) == 0
    assert served.pop() == checked("--name=a --max-learners=3 --log-outputs=stdout")
    written = capsys.readouterr()
    assert [list(json.loads(line).values())[3:] for line in written.err.splitlines()] == [
        ["recognized and used environment variable", "ETCD_EXPERIMENTAL_MAX_LEARNERS", "3"],
        ["unrecognized environment variable", "ETCD_NMAE=b"],
    ]
    assert "AllBeta=true" in written.out
    (tmp_path / "file").write_text("name: c")
    monkeypatch.setenv("ETCD_CONFIG_FILE", str(tmp_path / "file"))
    assert main(["--max-txn-ops=1"]) == 0
    assert served == [checked("--name=c")]


@pytest.mark.parametrize(
    ("word", "variables", "code", "message"),
    [
        ("--nmae=a", {}, 2, "flag provided but not defined"),
        ("start", {}, 1, "'start' is not a valid flag"),
        ("--name=a", {"ETCD_NAME": "b"}, 1, "conflicting environment variable is shadowed"),
        ("--name=a", {"ETCD_MAX_WALS": "many"}, 1, "for ETCD_MAX_WALS"),
        ("--config-file=missing", {}, 1, '"failed to verify flags","error":"open missing: no such file'),
        ("--config-file=broken", {}, 1, "error converting YAML to JSON"),
        ("--log-outputs=missing/log", {}, 1, "couldn't open sink"),
    ],
)
def test_a_mistake_starts_no_member(served, monkeypatch, tmp_path, capsys, word, variables, code, message):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "broken").write_text("a: [")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert (main([word]), served) == (code, [])
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    ("error", "code", "message"),
    [
        (run.StartupError("no"), 1, "discovery failed"),
        (app.MemberFailure("removed"), 1, "removed"),
        (bootstrap.InvalidDowngrade("3.5.1", "3.6.0"), 2, "invalid downgrade"),
        (LogLost("tocommit(9) is out of range"), 2, "panic: tocommit(9)"),
        (bootstrap.DamagedDatabase("failed to open database", "invalid"), 2, "panic: failed to open database"),
    ],
)
def test_a_member_that_fails_ends_the_program(served, monkeypatch, capsys, error, code, message):
    async def fail(settings, version):
        raise error

    monkeypatch.setattr(app, "serve", fail)
    assert main(["--backend-batch-limit=1"]) == code
    notice, *_, last_words = capsys.readouterr().err.splitlines()
    assert "--backend-batch-limit" in notice
    assert message in last_words


def test_the_log_has_its_level_its_format_and_its_outputs(tmp_path, capsys):
    log = logs.logger(__name__)
    zap_log.install(config.Logging("warn", "console", (str(tmp_path / "log"), "stdout")))
    log.info("Hidden")
    log.warning("Plain")
    log.warning("Rich", err=ValueError("é"), member_id=1)
    written = capsys.readouterr().out
    assert written == (tmp_path / "log").read_text()
    assert [line.split("\t")[3:] for line in written.splitlines()] == [
        ["Plain"],
        ["Rich", '{"error": "é", "member-id": 1}'],
    ]
    assert not logs.is_verbose(1)
    zap_log.install(config.Logging("debug", "json", ("stdout", "/dev/null", "stderr")))
    log.warning("Dropped")
    assert capsys.readouterr() == ("", "")
    assert logs.is_verbose(1)


@pytest.mark.looptime
@pytest.mark.parametrize(("is_leader", "count"), [(True, 3), (False, 0)])
async def test_the_leader_compacts_every_hour_what_is_older_than_the_retention(is_leader, count):
    store = SimpleNamespace(current=100, compacted=0)
    kept = []

    async def propose(field, body, as_root):
        assert as_root
        store.compacted = rpc_pb2.CompactionRequest.FromString(body).revision
        kept.append(store.current - store.compacted)

    proposals = SimpleNamespace(propose=propose)
    server = SimpleNamespace(is_leader=is_leader, state=SimpleNamespace(store=store), proposals=proposals)
    task = asyncio.create_task(compactor.run(server, checked("--auto-compaction-retention=2h")))
    await asyncio.sleep(1)
    for _ in range(41):  # The revision counts the minutes.
        store.current += 6
        await asyncio.sleep(360)
    task.cancel()
    assert len(kept) == count
    assert all(120 <= minutes <= 126 for minutes in kept)


@pytest.mark.parametrize(
    ("release", "word", "is_taken"),
    [
        ("", "--experimental-max-learners=2", True),
        ("3.5.12", "--experimental-snapshot-catchup-entries=1", False),
        ("3.5.21", "--experimental-snapshot-catchup-entries=1", True),
        ("3.5.21", "--enable-v2", True),
        ("3.5.21", "--feature-gates=InitialCorruptCheck=true", False),
        ("3.5.21", "--watch-progress-notify-interval=5s", False),
        ("3.6.5", "--enable-v2=false", False),
        ("3.6.5", "--proxy=off", False),
        ("3.6.5", "--v2-deprecation=not-yet", False),
        ("3.6.5", "--v2-deprecation=gone", True),
        ("3.6.5", "--feature-gates=FastLeaseKeepAlive=true", False),
        ("3.6.5", "--experimental-compaction-batch-limit=5", True),
        ("3.7.0", "--experimental-compaction-batch-limit=5", False),
        ("3.7.0", "--experimental-initial-corrupt-check", False),
        ("3.7.0", "--feature-gates=FastLeaseKeepAlive=true", True),
        ("3.7.0", "--v=2", True),
    ],
)
def test_a_release_has_only_its_own_flags(served, monkeypatch, release, word, is_taken):
    monkeypatch.setenv("KUBETTE_ETCD_VERSION", release)
    assert main([word]) == (0 if is_taken else 2)
    assert bool(served) is is_taken


def test_a_release_has_its_own_defaults_and_help(served, monkeypatch, capsys):
    found = {}
    for release in ("", "3.5.21", "3.7.0"):
        monkeypatch.setenv("KUBETTE_ETCD_VERSION", release)
        assert main([]) == main(["--help"]) == 0
        settings = served.pop()
        found[release] = (settings.snapshot_count, settings.enable_v2, "--experimental-" in capsys.readouterr().out)
    assert found == {"": (10000, True, True), "3.5.21": (100000, False, True), "3.7.0": (10000, False, False)}


def test_a_removed_variable_or_field_is_ignored_and_named(served, monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("KUBETTE_ETCD_VERSION", "3.7.0")
    monkeypatch.setenv("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true")
    assert main([]) == 0
    assert "unrecognized environment variable" in capsys.readouterr().err
    (tmp_path / "file").write_text("experimental-initial-corrupt-check: true")
    assert main([f"--config-file={tmp_path}/file"]) == 0
    assert '"setting":"experimental-initial-corrupt-check"' in capsys.readouterr().err
    assert [each.initial_corrupt_check for each in served] == [False, False]
