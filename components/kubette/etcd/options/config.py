"""Pure: the options, checked once.

What passes needs no further validation; what does not is refused in upstream's words.
"""

import math
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli.flags import FlagError, format_duration, parse_bool, parse_duration
from kubette.component_base.crypto import tls_names
from kubette.component_base.upstream import support
from kubette.program_options.etcd import flag_table
from kubette.program_options.etcd.flag_table import Options

DEFAULT_QUOTA_BYTES = 2 << 30
MAX_ELECTION_MS = 50000
MIN_PEER_TIMEOUT_S = 5.0
_GATES = frozenset({"InitialCorruptCheck", "CompactHashCheck"})
# The gates that cannot be switched, with their defaults.
_FIXED_GATES = {
    "LeaseCheckpoint": False,
    "LeaseCheckpointPersist": False,
    "SetMemberLocalAddr": False,
    "StopGRPCServiceOnDefrag": False,
    "TxnModeWriteWithSharedBuffer": True,
}
# These are accepted with a log line.
IDLE_GATES = {
    "AllBeta": "the beta gates tune a backend that does not exist here",
    "FastLeaseKeepAlive": "leases are renewed in one way",
    "StopGRPCServiceOnDefrag": "defragmenting takes no time that calls would have to wait for",
    "TxnModeWriteWithSharedBuffer": "transactions read from memory, and need no buffer",
}
# These may be set to false only.
REFUSED_GATES = {
    "AllAlpha": "name the gates that you want",
    "LeaseCheckpoint": "leases are not checkpointed: a new leader gives them their full time",
    "LeaseCheckpointPersist": "leases are not checkpointed: a new leader gives them their full time",
    "PriorityRequest": "all requests have the same priority",
    "SetMemberLocalAddr": "the kernel chooses the source address of connections to peers",
}


@dataclass(frozen=True, slots=True)
class Tls:
    """The TLS files and rules for clients or for peers. Without files, TLS is off."""

    cert_file: str = ""
    key_file: str = ""
    ca_file: str = ""
    client_cert_auth: bool = False
    crl_file: str = ""
    allowed_cns: tuple[str, ...] = ()
    allowed_hostnames: tuple[str, ...] = ()
    client_cert_file: str = ""  # for outgoing connections, if it differs from the server's certificate
    client_key_file: str = ""
    auto: bool = False  # make a certificate when there is none
    skip_san_verification: bool = False
    ciphers: str = ""  # OpenSSL's names
    min_version: str = "TLS1.2"
    max_version: str = ""


@dataclass(frozen=True, slots=True)
class Logging:
    """The level, format and outputs of the log."""

    level: str = "info"
    format: str = "json"
    outputs: tuple[str, ...] = ("default",)


@dataclass(frozen=True, slots=True)
class Keepalive:
    """The keepalive settings of client connections, in seconds. Zero turns a setting off."""

    min_time_s: float = 5.0
    interval_s: float = 7200.0
    timeout_s: float = 20.0


@dataclass(frozen=True, slots=True)
class Config:
    """The validated options."""

    name: str
    data_dir: str
    wal_dir: str
    snapshot_count: int
    catch_up_entries: int
    max_snapshots: int
    max_wals: int
    heartbeat_s: float
    election_ticks: int
    tick_advance: bool
    pre_vote: bool
    listen_peer_urls: tuple[str, ...]
    listen_client_urls: tuple[str, ...]
    listen_client_http_urls: tuple[str, ...]
    listen_metrics_urls: tuple[str, ...]
    advertise_client_urls: tuple[str, ...]
    advertise_peer_urls: tuple[str, ...]
    initial_cluster: str
    new_cluster: bool
    token: str
    force_new_cluster: bool
    fsync: bool
    quota_bytes: int
    max_txn_ops: int
    max_request_bytes: int
    max_concurrent_streams: int
    max_learners: int
    keepalive: Keepalive
    reuse_port: bool
    peer_read_timeout_s: float
    peer_write_timeout_s: float
    strict_reconfig: bool
    compact_by_revision: bool
    compact_retention: float  # seconds, or revisions; 0: off
    client_tls: Tls
    peer_tls: Tls
    certificate_years: int
    cors: tuple[str, ...]
    host_whitelist: tuple[str, ...]
    initial_corrupt_check: bool
    corrupt_check_s: float  # 0: never
    compact_hash_check_s: float  # 0: never
    progress_notify_s: float
    slow_apply_s: float
    slow_call_s: float
    logging: Logging
    extensive_metrics: bool
    pprof: bool
    memory_lock: bool
    auth_token: str
    token_ttl_s: float
    bcrypt_cost: int
    enable_v2: bool
    enable_grpc_gateway: bool
    v2_stage: str = flag_table.V2_ALLOWED
    keeps_v2_data: bool = False  # Without `enable_v2`, the v2 API is still served while it has data.

    @property
    def election_s(self) -> float:
        return self.heartbeat_s * self.election_ticks

    @property
    def peer_dial_timeout_s(self) -> float:
        return 1.0 + self.election_s

    @property
    def features(self) -> dict[str, bool]:
        """Return whether each of upstream's feature gates is enabled."""
        own = {"InitialCorruptCheck": self.initial_corrupt_check, "CompactHashCheck": self.compact_hash_check_s > 0}
        return {**own, **_FIXED_GATES, "AllAlpha": False, "AllBeta": False}

    @property
    def min_lease_ttl_s(self) -> int:
        """Return the minimum TTL, which outlasts an election. The formula is upstream's, as all members must agree."""
        return math.ceil(3 * self.election_ticks // 2 * round(self.heartbeat_s * 1000) / 1000)


def check(options: Options) -> Config:
    """Validate the options, and return the configuration that they give. Raises FlagError in upstream's words."""
    for name, newer in flag_table.RENAMED.items():
        if name in options.changed:
            setattr(options, newer.replace("-", "_"), getattr(options, name.replace("-", "_")))
    heartbeat = options.heartbeat_interval
    election = options.election_timeout
    _check_times(heartbeat, election)
    _check_words(options)
    _check_urls(options)
    gates = _gates(options)
    name = options.name
    data_dir = options.data_dir or f"{name}.etcd"
    peer_urls = options.initial_advertise_peer_urls
    return Config(
        name=name,
        data_dir=data_dir,
        wal_dir=options.wal_dir or f"{data_dir}/member/wal",
        snapshot_count=options.snapshot_count or flag_table.DEFAULT_SNAPSHOT_COUNT,
        catch_up_entries=options.snapshot_catchup_entries or flag_table.DEFAULT_CATCH_UP_ENTRIES,
        max_snapshots=options.max_snapshots,
        max_wals=options.max_wals,
        heartbeat_s=heartbeat / 1000,
        election_ticks=election // heartbeat,
        tick_advance=options.initial_election_tick_advance,
        pre_vote=options.pre_vote,
        listen_peer_urls=options.listen_peer_urls,
        listen_client_urls=options.listen_client_urls,
        listen_client_http_urls=options.listen_client_http_urls,
        listen_metrics_urls=options.listen_metrics_urls,
        advertise_client_urls=options.advertise_client_urls,
        advertise_peer_urls=peer_urls,
        initial_cluster=options.initial_cluster or _default_cluster(name, peer_urls),
        new_cluster=options.initial_cluster_state == "new",
        token=options.initial_cluster_token,
        force_new_cluster=options.force_new_cluster,
        fsync=not options.unsafe_no_fsync,
        quota_bytes=DEFAULT_QUOTA_BYTES if options.quota_backend_bytes == 0 else options.quota_backend_bytes,
        max_txn_ops=options.max_txn_ops,
        max_request_bytes=options.max_request_bytes,
        max_concurrent_streams=options.max_concurrent_streams,
        max_learners=options.max_learners,
        keepalive=Keepalive(
            options.grpc_keepalive_min_time, options.grpc_keepalive_interval, options.grpc_keepalive_timeout
        ),
        reuse_port=options.socket_reuse_port,
        peer_read_timeout_s=max(options.raft_read_timeout, MIN_PEER_TIMEOUT_S),
        peer_write_timeout_s=max(options.raft_write_timeout, MIN_PEER_TIMEOUT_S),
        strict_reconfig=options.strict_reconfig_check,
        compact_by_revision=options.auto_compaction_mode == "revision",
        compact_retention=_retention(options.auto_compaction_mode, options.auto_compaction_retention),
        client_tls=_client_tls(options),
        peer_tls=_peer_tls(options),
        certificate_years=options.self_signed_cert_validity,
        cors=options.cors,
        host_whitelist=options.host_whitelist or ("*",),
        initial_corrupt_check=options.initial_corrupt_check or gates["InitialCorruptCheck"],
        corrupt_check_s=options.corrupt_check_time,
        compact_hash_check_s=options.compact_hash_check_time if gates["CompactHashCheck"] else 0.0,
        progress_notify_s=options.watch_progress_notify_interval,
        slow_apply_s=options.warning_apply_duration,
        slow_call_s=options.warning_unary_request_duration,
        logging=Logging(options.log_level, options.log_format, options.log_outputs or ("default",)),
        extensive_metrics=options.metrics == "extensive",
        pprof=options.enable_pprof,
        memory_lock=options.memory_mlock,
        auth_token=options.auth_token,
        token_ttl_s=float(options.auth_token_ttl or 300),
        bcrypt_cost=options.bcrypt_cost,
        enable_v2=options.enable_v2,
        enable_grpc_gateway=options.enable_grpc_gateway,
        v2_stage=options.v2_deprecation,
        keeps_v2_data=not options.enable_v2 and "enable-v2" not in options.changed,
    )


def _check_times(heartbeat: int, election: int) -> None:
    if heartbeat == 0:
        raise FlagError(f"--heartbeat-interval must be >0 (set to {heartbeat}ms)")
    if election == 0:
        raise FlagError(f"--election-timeout must be >0 (set to {election}ms)")
    if 5 * heartbeat > election:
        raise FlagError(
            f"--election-timeout[{election}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat}ms]"
        )
    if election > MAX_ELECTION_MS:
        raise FlagError(
            f"--election-timeout[{election}ms] is too long, and should be set less than {MAX_ELECTION_MS}ms"
        )


def _check_words(options: Options) -> None:
    if options.initial_cluster_state not in ("new", "existing"):
        raise FlagError(f'unexpected clusterState "{options.initial_cluster_state}"')
    if options.logger == "capnslog":
        raise FlagError("--logger=capnslog is removed in v3.5")
    if options.logger != "zap":
        raise FlagError(f'unknown logger option "{options.logger}"')
    if options.log_level not in ("debug", "info", "warn", "error", "panic", "fatal"):
        raise FlagError(f'unrecognized level: "{options.log_level}"')
    if options.log_format not in ("json", "console"):
        raise FlagError(f"unknown log format: {options.log_format}, supported values json, console")
    if "systemd/journal" in options.log_outputs:
        raise FlagError(
            "systemd/journal is not supported as a log output: what a unit writes to stderr is in the journal"
        )
    if len(options.log_outputs) > 1 and "default" in options.log_outputs:
        raise FlagError('multi logoutput for "default" is not supported yet')
    if options.metrics not in ("basic", "extensive"):
        raise FlagError(f'unknown metrics level "{options.metrics}" (must be one of: basic, extensive)')
    if not options.auto_compaction_mode:
        raise FlagError("undefined auto-compaction-mode")
    if options.auto_compaction_mode not in ("periodic", "revision"):
        raise FlagError(f'unknown auto-compaction-mode "{options.auto_compaction_mode}"')
    if not 4 <= options.bcrypt_cost <= 31:
        raise FlagError(f"--bcrypt-cost must be between 4 and 31 (set to {options.bcrypt_cost})")
    if options.compact_hash_check_time <= 0:
        period = format_duration(options.compact_hash_check_time)
        raise FlagError(f"--compact-hash-check-time must be >0 (set to {period})")
    if options.watch_progress_notify_interval <= 0:
        raise FlagError("--watch-progress-notify-interval must be >0")
    if (options.auto_tls or options.peer_auto_tls) and options.self_signed_cert_validity == 0:
        raise FlagError("selfSignedCertValidity is invalid,it should be greater than 0")


def _default_cluster(name: str, peer_urls: tuple[str, ...]) -> str:
    """Return the default of --initial-cluster. As in etcd, it follows the peer URLs only if the member has a name."""
    if name == "default":
        return "default=http://localhost:2380"
    return ",".join(f"{name}={url}" for url in peer_urls)


def _check_urls(options: Options) -> None:
    try:
        for found in (
            options.listen_peer_urls,
            options.listen_client_urls,
            options.listen_client_http_urls,
            options.listen_metrics_urls,
        ):
            flag_table.check_bindable(found)
    except ValueError as error:
        raise FlagError(str(error)) from None
    if (
        "listen-client-urls" in options.changed
        and "advertise-client-urls" not in options.changed
        and not options.config_file
    ):
        raise FlagError("--advertise-client-urls is required when --listen-client-urls is set explicitly")
    if not (options.auto_tls or (options.cert_file and options.key_file)):
        for url in (*options.listen_client_urls, *options.listen_client_http_urls):
            if url.startswith(("https:", "unixs:")):
                raise FlagError(
                    f"TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
                )
        if any(url.startswith(("https:", "unixs:")) for url in options.listen_metrics_urls):
            raise FlagError("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")


def _gates(options: Options) -> dict[str, bool]:
    gates = dict.fromkeys(_GATES, False)
    for gate, text in options.feature_gates.items():
        value = parse_bool(text)
        if gate in REFUSED_GATES and value:
            raise FlagError(f"feature gate {gate}=true is {support.refusal(REFUSED_GATES[gate])}")
        if gate in _GATES:
            gates[gate] = value
    for flag, gate in flag_table.GATES_BY_FLAG.items():
        if flag in options.changed and gate in options.feature_gates:
            raise FlagError(
                f"cannot specify both flags: --{flag} and --feature-gates={gate}; please just use "
                f"--feature-gates={gate}"
            )
        gates[gate] = gates[gate] or bool(getattr(options, flag.replace("-", "_")))
    return gates


def _check_second_pair(cert_file: str, key_file: str) -> None:
    if bool(cert_file) != bool(key_file):
        raise FlagError(
            f"ClientKeyFile and ClientCertFile must both be present or both absent: key: {key_file}, cert: {cert_file}]"
        )


def _client_tls(options: Options) -> Tls:
    _check_second_pair(options.client_cert_file, options.client_key_file)
    return Tls(
        options.cert_file,
        options.key_file,
        options.trusted_ca_file,
        options.client_cert_auth,
        options.client_crl_file,
        options.client_cert_allowed_cn,
        options.client_cert_allowed_hostname,
        options.client_cert_file,
        options.client_key_file,
        auto=options.auto_tls,
        **_versions(options),
    )


def _peer_tls(options: Options) -> Tls:
    _check_second_pair(options.peer_client_cert_file, options.peer_client_key_file)
    if options.peer_cert_allowed_cn and options.peer_cert_allowed_hostname:
        cns = " ".join(f'"{each}"' for each in options.peer_cert_allowed_cn)
        names = " ".join(f'"{each}"' for each in options.peer_cert_allowed_hostname)
        raise FlagError(f"AllowedCNs and AllowedHostnames are mutually exclusive (cns=[{cns}], hostnames=[{names}])")
    return Tls(
        options.peer_cert_file,
        options.peer_key_file,
        options.peer_trusted_ca_file,
        options.peer_client_cert_auth,
        options.peer_crl_file,
        options.peer_cert_allowed_cn,
        options.peer_cert_allowed_hostname,
        options.peer_client_cert_file,
        options.peer_client_key_file,
        options.peer_auto_tls,
        options.peer_skip_client_san_verification,
        **_versions(options),
    )


def _versions(options: Options) -> dict[str, Any]:
    """Validate and return the ciphers and TLS versions, which apply to both clients and peers."""
    for version in (options.tls_min_version, options.tls_max_version):
        if version not in ("", "TLS1.2", "TLS1.3"):
            raise FlagError(f'unexpected TLS version "{version}" (must be one of: TLS1.2, TLS1.3)')
    lowest = options.tls_min_version
    highest = options.tls_max_version
    if highest and lowest > highest:
        raise FlagError(f"min version ({lowest}) is greater than max version ({highest})")
    if lowest == "TLS1.3" and options.cipher_suites:
        raise FlagError("cipher suites cannot be configured when only TLS1.3 is enabled")
    try:
        ciphers = tls_names.openssl_ciphers(options.cipher_suites)
    except ValueError as error:
        raise FlagError(str(error)) from None
    return {"ciphers": ciphers, "min_version": lowest, "max_version": highest}


def _retention(mode: str, text: str) -> float:
    """Parse the retention as whole hours or a duration, or as a number of revisions."""
    try:
        if text.isdecimal():
            return float(int(text)) * (1.0 if mode == "revision" else 3600.0)
        if mode == "revision":
            raise ValueError(f'"{text}" is no number of revisions')
        return parse_duration(text)
    except ValueError as error:
        raise FlagError(f"error parsing auto-compaction-retention: {error}") from None
