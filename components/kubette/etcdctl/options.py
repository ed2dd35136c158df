"""Pure: the parsed flags of etcdctl and etcdutl."""

from kubette.component_base.cli import flags


class Options(flags.Options):
    """The type of every flag that some command has. An instance has only the flags of its own command and release.

    Commands declare their flags themselves, because defaults and help differ between them. A test compares the
    declarations with these annotations.
    """

    auth_jwt_token: str
    auto_compact: bool
    auto_defrag: bool
    backup_dir: str
    backup_wal_dir: str
    bump_revision: int
    cacert: str
    cert: str
    cluster: bool
    command_timeout: float
    consistency: str
    count_only: bool
    data_dir: str
    debug: bool
    dest_cacert: str
    dest_cert: str
    dest_insecure_transport: bool
    dest_key: str
    dest_password: str
    dest_prefix: str
    dest_user: str
    detail: bool
    dial_timeout: float
    discovery_srv: str
    discovery_srv_name: str
    endpoints: list[str]
    force: bool
    from_key: bool
    hex: bool
    ignore_lease: bool
    ignore_value: bool
    initial_advertise_peer_urls: str
    initial_cluster: str
    initial_cluster_token: str
    initial_memory_map_size: int
    insecure_discovery: bool
    insecure_skip_tls_verify: bool
    insecure_transport: bool
    interactive: bool
    keepalive_time: float
    keepalive_timeout: float
    key: str
    keys: bool
    keys_only: bool
    learner: bool
    lease: str
    limit: int
    listen: bool
    load: str
    mark_compacted: bool
    max_create_rev: int
    max_mod_rev: int
    max_recv_bytes: int
    max_request_bytes: int
    max_txn_ops: int
    min_create_rev: int
    min_mod_rev: int
    name: str
    new_user_password: str
    no_descriptions: bool
    no_dest_prefix: bool
    no_password: bool
    no_ttl: bool
    once: bool
    order: str
    password: str
    peer_urls: str
    physical: bool
    prefix: bool | str  # a key prefix for `check` and `make-mirror`, a switch for the other commands
    prev_kv: bool
    print_value_only: bool
    progress_notify: bool
    range: bool
    rev: int
    skip_hash_check: bool
    sort_by: str
    stream: bool
    target_version: str
    timeout: float
    transformer: str
    ttl: int
    user: str
    wal_dir: str
    with_v3: bool
    write_out: str
