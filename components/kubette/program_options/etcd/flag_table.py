"""Pure: the flags of etcd that are implemented. The others are in `component_base/upstream/flags.txt`.

Upstream's `experimental-` names stand beside the ones that replaced them. That table says which releases have a flag.
"""

from collections.abc import Collection
from dataclasses import replace

from kubette.component_base.cli import option
from kubette.component_base.cli.flags import Flag, FlagSet, parse_bool, parse_map
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.component_base.upstream import known_flags
from kubette.program_options.etcd import url_rules
from kubette.stdx import go_addresses, go_integers, go_urls

MAX_UINT32 = (1 << 32) - 1
DEFAULT_SNAPSHOT_COUNT = 10000
DEFAULT_CATCH_UP_ENTRIES = 5000
_SNAPSHOT_COUNT_OF_3_5 = 100000
V2_ALLOWED = "not-yet"
V2_UNCHECKED = "write-only-skip-check"
_V2_STAGES = (V2_ALLOWED, "write-only", V2_UNCHECKED, "write-only-drop-data", "gone")

# The newer name of each experimental flag.
RENAMED = {
    "experimental-corrupt-check-time": "corrupt-check-time",
    "experimental-compact-hash-check-time": "compact-hash-check-time",
    "experimental-watch-progress-notify-interval": "watch-progress-notify-interval",
    "experimental-warning-apply-duration": "warning-apply-duration",
    "experimental-warning-unary-request-duration": "warning-unary-request-duration",
    "experimental-max-learners": "max-learners",
    "experimental-snapshot-catchup-entries": "snapshot-catchup-entries",
    "experimental-memory-mlock": "memory-mlock",
    "experimental-peer-skip-client-san-verification": "peer-skip-client-san-verification",
}
GATES_BY_FLAG = {
    "experimental-initial-corrupt-check": "InitialCorruptCheck",
    "experimental-compact-hash-check-enabled": "CompactHashCheck",
}
# The gates of the experimental flags that have no effect here, or that may only be false.
_OTHER_GATES_BY_FLAG = {
    "experimental-enable-lease-checkpoint": "LeaseCheckpoint",
    "experimental-enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
    "experimental-stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
    "experimental-txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
}
_GATES = {
    *GATES_BY_FLAG.values(),
    *_OTHER_GATES_BY_FLAG.values(),
    *("AllAlpha", "AllBeta", "FastLeaseKeepAlive", "PriorityRequest", "SetMemberLocalAddr"),
}

# Flag -> (values that ask for nothing, why any other is refused).
REFUSED: dict[str, tuple[tuple[str, ...], str]] = {
    row.name: (row.accepted or ("",), row.reason) for row in known_flags.of_release("etcd") if row.section == "refused"
}


def flag_set(release: tuple[int, ...] = (), refused: Collection[str] = ()) -> FlagSet:
    """Return the flags that the command line, the environment and the configuration file may set.

    They have the defaults of the release, if one was chosen. `refused` has settings of `known_flags.lacking`.
    """
    flags = option.flag_set(
        Options,
        "etcd",
        "etcd keeps a cluster's data on several members, which agree on every write.",
        single_dash=True,
        positional=True,
    )
    for name, newer in RENAMED.items():
        known = flags.flags[newer]
        text = known.help if newer in refused else f"Use --{newer} instead."
        flags.flags[name] = type(known)(name, known.kind, known.default, text, known.parse)
    for flag in known_flags.stand_ins("etcd"):
        # etcd reports them itself, once its log is set up.
        flags.flags.setdefault(flag.name, replace(flag, notices=None))
    if release >= (3, 5):
        flags.set_default("enable-v2", False)
    if release[:2] == (3, 5):
        flags.set_default("snapshot-count", _SNAPSHOT_COUNT_OF_3_5)
    if release >= (3, 6):
        flags.set_default("v2-deprecation", "write-only")
    flags.flags["v2-deprecation"].parse = lambda text: _v2_stage(text, release, refused)
    flags.flags["feature-gates"].parse = lambda text: _gates(text, refused)
    flags.withhold(refused)
    return flags


def sections(flags: FlagSet | None = None) -> dict[str, list[Flag]]:
    """Return those of the flags that are implemented, in the sections of `--help`."""
    known = (flags or flag_set()).flags
    older = {newer: name for name, newer in RENAMED.items() if newer not in known}
    found = {}
    for title, section in _SECTIONS.items():
        names = [older.get(name, name) for name in option.flag_set(section, "etcd").flags]
        found[title] = [known[name] for name in names if name in known]
    return found


def deprecations(changed: set[str], minor: int = 6) -> list[str]:
    """Return the warnings of upstream's minor release about the deprecated flags that were used."""
    lines = []
    for row in known_flags.of_release("etcd"):
        if row.name in changed and (reason := _deprecation(row, minor)):
            lines.append(f"--{row.name} is deprecated {reason}")
    return lines


def _deprecation(row: known_flags.Row, minor: int) -> str:
    if minor < 6:
        return "in 3.5 and will be decommissioned in 3.6." if row.until == minor == 5 else ""
    if row.name == "v2-deprecation":
        return "and scheduled for removal in v3.8. The default value is enforced, ignoring user input."
    if row.name == "max-snapshots" or (row.name == "snapshot-count" and minor == 6):
        return f"in 3.6 and will be decommissioned in 3.{minor + 1}."
    if not row.name.startswith("experimental-"):
        return ""
    gate = (GATES_BY_FLAG | _OTHER_GATES_BY_FLAG).get(row.name)
    successor = f"feature-gates={gate}=true" if gate else row.name.removeprefix("experimental-")
    return f"in v3.6 and will be decommissioned in v3.7. Use '--{successor}' instead."


def _v2_stage(text: str, release: tuple[int, ...], refused: Collection[str]) -> str:
    is_too_new = text == V2_UNCHECKED and (() < release < (3, 5, 32) or (3, 6) <= release < (3, 6, 13))
    if text not in _V2_STAGES or is_too_new or f"v2-deprecation={text}" in refused:
        raise ValueError(f'invalid value "{text}"')
    return text


def _gates(text: str, refused: Collection[str]) -> dict[str, str]:
    gates = parse_map(text)
    for name, value in gates.items():
        if name not in _GATES or name in refused:
            raise ValueError(f"unrecognized feature gate: {name}")
        try:
            parse_bool(value)
        except ValueError as error:
            raise ValueError(f"invalid value of {name}={value}, err: {error}") from None
    return gates


def strings(text: str) -> tuple[str, ...]:
    """Split a comma-separated list, and drop duplicates."""
    return tuple(dict.fromkeys(filter(None, (each.strip() for each in text.split(",")))))


def urls(text: str) -> tuple[str, ...]:
    """Parse the URLs of listeners or members. Raises ValueError with upstream's words."""
    if not text:
        return ()
    return url_rules.checked(tuple(dict.fromkeys(each.strip() for each in text.split(","))))


def check_bindable(found: tuple[str, ...]) -> None:
    """Raise ValueError unless each URL has an IP address or `localhost`, since a name cannot be bound."""
    for url in found:
        parts = go_urls.parse(url)
        if parts.scheme in ("unix", "unixs") or parts.hostname == "localhost":
            continue
        if go_addresses.ip_or_none(parts.hostname) is None:
            raise ValueError(f"expected IP in URL for binding ({url})")


def _origins(text: str) -> tuple[str, ...]:
    return ("*",) if strings(text) in ((), ("*",)) else urls(text)


def _cluster_state(text: str) -> str:
    if text not in ("new", "existing"):
        raise ValueError("invalid value")
    return text


def _uint32(text: str) -> int:
    return go_integers.parse_uint(text, 0, bits=32)


class _Member(BaseOptions):
    config_file: str = option.string(
        "", "Take all settings from this YAML file, and none from flags or ETCD_* variables."
    )
    name: str = option.string(
        "default", "What this member is called in --initial-cluster. Each member needs its own name."
    )
    data_dir: str = option.string(
        "", "Where the member keeps its database and its log. After a restore, point it at the new directory."
    )
    wal_dir: str = option.string(
        "",
        "Keep the write-ahead log here, and not in --data-dir. Every write waits for this log, so a fast disk helps.",
    )
    snapshot_count: int = option.unsigned(
        DEFAULT_SNAPSHOT_COUNT,
        "Take a Raft snapshot after this many entries, so that older ones can be dropped. This is not a backup.",
    )
    snapshot_catchup_entries: int = option.unsigned(
        DEFAULT_CATCH_UP_ENTRIES,
        "How many entries to keep after a snapshot. A follower that is further behind is sent the whole database.",
    )
    heartbeat_interval: int = option.unsigned(
        100,
        "The milliseconds between the leader's signs of life. Raise it if a round trip between members takes longer.",
    )
    election_timeout: int = option.unsigned(
        1000,
        "A follower calls an election after at least this many milliseconds without a leader. Raise it if slow disks "
        "or networks cause needless elections.",
    )
    initial_election_tick_advance: bool = option.boolean(
        True, "Skip most of the first election timeout, so that a cluster has a leader sooner after it starts."
    )
    pre_vote: bool = option.boolean(
        True,
        "Ask whether an election could be won before calling it, so that a member that was cut off does not unseat "
        "the leader.",
    )
    listen_peer_urls: tuple[str, ...] = option.custom(
        urls("http://localhost:2380"),
        urls,
        "Where to accept connections from other members. On several machines, localhost is not enough.",
    )
    listen_client_urls: tuple[str, ...] = option.custom(
        urls("http://localhost:2379"),
        urls,
        "Where to accept connections from clients, such as the API server and etcdctl.",
    )
    listen_client_http_urls: tuple[str, ...] = option.custom(
        (), urls, "Move the plain HTTP requests of clients to these URLs. --listen-client-urls then serves only gRPC."
    )
    max_snapshots: int = option.unsigned(
        5, "Delete the oldest Raft snapshots when there are more than this. 0 keeps all."
    )
    max_wals: int = option.unsigned(
        5,
        "Delete segments of the write-ahead log that are no longer needed when there are more than this. 0 keeps all.",
    )
    quota_backend_bytes: int = option.integer(
        0, "When the database grows beyond this, the alarm NOSPACE blocks writes. 0 means 2 GiB."
    )
    max_txn_ops: int = option.unsigned(
        128, "Refuse a transaction that has more comparisons, or more requests in a branch, than this."
    )
    max_request_bytes: int = option.unsigned(
        1536 * 1024, "Refuse a larger write. This is what limits the size of a Kubernetes object."
    )
    max_concurrent_streams: int = option.custom(
        MAX_UINT32, _uint32, "How many calls one connection may have under way. Lower it to restrain a greedy client."
    )
    grpc_keepalive_min_time: float = option.duration(
        5.0, "Disconnect a client that keeps pinging at shorter intervals than this."
    )
    grpc_keepalive_interval: float = option.duration(
        7200.0, "Ping a client that has been silent for this long, to find dead connections. 0 sends no pings."
    )
    grpc_keepalive_timeout: float = option.duration(
        20.0, "Disconnect a client that leaves a ping unanswered for this long. 0 sends no pings."
    )
    socket_reuse_port: bool = option.boolean(
        False, "Share the ports with other processes that also ask for SO_REUSEPORT."
    )
    socket_reuse_address: bool = option.boolean(
        False, "Changes nothing, because the listeners always have SO_REUSEADDR."
    )
    raft_read_timeout: float = option.duration(
        5.0, "Give up a connection to another member when nothing arrives for this long. Less than 5s counts as 5s."
    )
    raft_write_timeout: float = option.duration(
        5.0, "Give up a connection to another member when sending stalls for this long. Less than 5s counts as 5s."
    )
    memory_mlock: bool = option.boolean(False, "Lock the process's memory, so that swapping cannot slow it down.")


class _Clustering(BaseOptions):
    initial_advertise_peer_urls: tuple[str, ...] = option.custom(
        urls("http://localhost:2380"),
        urls,
        "Where the others reach this member. It must agree with --initial-cluster. Change it later with 'etcdctl "
        "member update'.",
    )
    initial_cluster: str = option.string(
        "", "Every member as NAME=PEER_URL, with commas between them. It counts only while the data directory is empty."
    )
    initial_cluster_state: str = option.custom(
        "new",
        _cluster_state,
        "Say 'new' if the members found a cluster together, and 'existing' if this one joins after 'etcdctl member "
        "add'.",
    )
    initial_cluster_token: str = option.string(
        "etcd-cluster",
        "A word from which a new cluster's IDs are derived. Give each cluster its own, so that their members cannot "
        "mix.",
    )
    advertise_client_urls: tuple[str, ...] = option.custom(
        urls("http://localhost:2379"),
        urls,
        "Where clients are told to reach this member, as 'etcdctl member list' shows it.",
    )
    strict_reconfig_check: bool = option.boolean(
        True, "Refuse to add or remove a member if too few running ones would be left for a majority."
    )
    max_learners: int = option.integer(1, "How many members may be catching up without a vote at one time.")
    auto_compaction_mode: str = option.string(
        "periodic", "Whether --auto-compaction-retention is a time ('periodic') or a number of revisions ('revision')."
    )
    auto_compaction_retention: str = option.string(
        "0",
        "How much history to keep, such as 1h. With 0, etcd leaves compaction to its clients, as Kubernetes expects.",
    )
    enable_v2: bool = option.boolean(
        True, "Also serve the old v2 API, which has its own keys. Kubernetes does not use it."
    )
    v2_deprecation: str = option.string(
        V2_ALLOWED,
        "With 'write-only', etcd 3.5 does not start while it has v2 keys, which shows whether it can be upgraded. "
        "Later releases always behave that way.",
    )
    enable_grpc_gateway: bool = option.boolean(
        True, "Also serve the v3 API as JSON under /v3/, so that you can use it with curl."
    )


class _Security(BaseOptions):
    cert_file: str = option.string(
        "", "The certificate that clients see on https URLs. It must name the addresses that they connect to."
    )
    key_file: str = option.string("", "The private key that belongs to --cert-file.")
    client_cert_file: str = option.string(
        "", "A second certificate with which the JSON gateway logs in, in case --cert-file is valid only for a server."
    )
    client_key_file: str = option.string("", "The private key that belongs to --client-cert-file.")
    client_cert_auth: bool = option.boolean(
        False,
        "Admit only clients with a certificate from --trusted-ca-file. This is what protects the data of Kubernetes.",
    )
    client_crl_file: str = option.string("", "Turn away the clients whose certificates this CRL has revoked.")
    client_cert_allowed_hostname: tuple[str, ...] = option.custom(
        (), strings, "Admit a client only if its certificate is valid for one of these names."
    )
    trusted_ca_file: str = option.string("", "The CAs that sign the certificates of clients.")
    auto_tls: bool = option.boolean(
        False, "Make a self-signed certificate for clients to see. It encrypts the traffic, but proves nothing."
    )
    peer_cert_file: str = option.string("", "The certificate that this member shows to the other members.")
    peer_key_file: str = option.string("", "The private key that belongs to --peer-cert-file.")
    peer_client_cert_auth: bool = option.boolean(
        False, "Admit only members with a certificate from --peer-trusted-ca-file."
    )
    peer_client_cert_file: str = option.string(
        "", "A second certificate for calling other members, in case --peer-cert-file is valid only for a server."
    )
    peer_client_key_file: str = option.string("", "The private key that belongs to --peer-client-cert-file.")
    peer_trusted_ca_file: str = option.string("", "The CAs that sign the certificates of members.")
    peer_crl_file: str = option.string("", "Turn away the members whose certificates this CRL has revoked.")
    peer_cert_allowed_cn: tuple[str, ...] = option.custom(
        (),
        strings,
        "Admit a member only if its certificate has one of these CNs. Use it if the CA also signs for others.",
    )
    peer_cert_allowed_hostname: tuple[str, ...] = option.custom(
        (), strings, "Admit a member only if its certificate is valid for one of these names."
    )
    peer_auto_tls: bool = option.boolean(
        False, "Make a self-signed certificate for other members to see. It encrypts the traffic, but proves nothing."
    )
    peer_skip_client_san_verification: bool = option.boolean(
        False, "Admit a member that calls from an address which its certificate does not name, as happens behind NAT."
    )
    self_signed_cert_validity: int = option.unsigned(
        1, "How many years the certificates of --auto-tls and --peer-auto-tls last."
    )
    cipher_suites: tuple[str, ...] = option.custom(
        (), strings, "Accept only these cipher suites for TLS 1.2, from clients and from members."
    )
    tls_min_version: str = option.string("TLS1.2", "Refuse connections whose TLS is older than this: TLS1.2 or TLS1.3.")
    tls_max_version: str = option.string("", "Offer no TLS that is newer than this: TLS1.2 or TLS1.3.")
    cors: tuple[str, ...] = option.custom(
        ("*",), _origins, "The web origins whose pages may call etcd from a browser. * admits all."
    )
    host_whitelist: tuple[str, ...] = option.custom(
        ("*",),
        strings,
        "Without TLS, serve only HTTP requests whose Host header is in this list, which stops DNS rebinding. * admits "
        "all.",
    )


class _Auth(BaseOptions):
    auth_token: str = option.string(
        "simple",
        "What a user gets for logging in: 'simple' is a random token that members remember, and 'jwt,OPTIONS' is a "
        "signed one.",
    )
    auth_token_ttl: int = option.unsigned(
        300, "A simple token expires when it has not been used for this many seconds."
    )
    bcrypt_cost: int = option.unsigned(
        10, "How slowly passwords are hashed, from 4 to 31. Each step doubles the time of a guess, and of a login."
    )


class _Monitoring(BaseOptions):
    enable_pprof: bool = option.boolean(False, "Show what the process is doing under /debug/pprof/ on the client URLs.")
    metrics: str = option.string(
        "basic", "'basic' only counts gRPC calls, and 'extensive' also records how long they take."
    )
    listen_metrics_urls: tuple[str, ...] = option.custom(
        (), urls, "Extra URLs that serve only metrics and health checks, so that probes need no client certificate."
    )
    warning_apply_duration: float = option.duration(0.1, "Log a request as slow if applying it takes longer than this.")
    warning_unary_request_duration: float = option.duration(
        0.3, "Log a call as slow if its client waits longer than this. Streams do not count."
    )


class _Logging(BaseOptions):
    logger: str = option.string("zap", "The kind of logger, which must be 'zap'.")
    log_outputs: tuple[str, ...] = option.custom(
        ("default",), strings, "Where the log goes: stderr, stdout, the path of a file, or several of these."
    )
    log_level: str = option.string("info", "The least serious lines to log: debug, info, warn, error, panic or fatal.")
    log_format: str = option.string("json", "Write the log as 'json' for programs, or as 'console' for people.")


class _Features(BaseOptions):
    feature_gates: dict[str, str] = option.mapping(help="Turn features on or off, as in InitialCorruptCheck=true.")
    initial_corrupt_check: bool = option.boolean(
        False, "At the start, compare a checksum of the data with the other members, and exit if it differs."
    )
    experimental_initial_corrupt_check: bool = option.boolean(
        False, "Use --feature-gates=InitialCorruptCheck=true instead."
    )
    experimental_compact_hash_check_enabled: bool = option.boolean(
        False, "Use --feature-gates=CompactHashCheck=true instead."
    )
    corrupt_check_time: float = option.duration(
        0.0,
        "How often the leader compares checksums of all members' data. A difference raises the alarm CORRUPT. 0s "
        "means never.",
    )
    compact_hash_check_time: float = option.duration(
        60.0,
        "With the gate CompactHashCheck, how often the leader compares the checksums that members took while "
        "compacting.",
    )
    watch_progress_notify_interval: float = option.duration(
        600.0, "How often an idle watch is told the current revision, if it has asked for that."
    )


class _Unsafe(BaseOptions):
    force_new_cluster: bool = option.boolean(
        False,
        "Keep the data, but forget all other members. This is the last resort when a majority is lost for good. "
        "Remove the flag afterwards.",
    )
    unsafe_no_fsync: bool = option.boolean(
        False, "Acknowledge writes before they are on the disk. That speeds up tests, but a power cut loses data."
    )


class Options(_Member, _Clustering, _Security, _Auth, _Monitoring, _Logging, _Features, _Unsafe):
    """The flags that are implemented. Those of `RENAMED` are added and read through that table."""

    client_cert_allowed_cn: tuple[str, ...] = ()  # not a flag: only the configuration file can set it


_SECTIONS: dict[str, type[BaseOptions]] = {
    "Member": _Member,
    "Clustering": _Clustering,
    "Security": _Security,
    "Auth": _Auth,
    "Profiling and Monitoring": _Monitoring,
    "Logging": _Logging,
    "Features": _Features,
    "Unsafe feature": _Unsafe,
}
