"""The flags of kube-apiserver, with upstream's names and defaults."""

from kubette.component_base.cli import addresses, common_options, flags, option
from kubette.component_base.cli.common_options import ComponentOptions, ProfilingOptions
from kubette.component_base.crypto import tls_names
from kubette.program_options.kube_apiserver import runtime_config
from kubette.program_options.kube_apiserver.audit_options import AuditOptions
from kubette.program_options.kube_apiserver.auth_options import AuthOptions

ADDRESS_TYPES = ("Hostname", "InternalDNS", "InternalIP", "ExternalDNS", "ExternalIP")

_SERVICE_RANGE = "10.0.0.0/24"
NODE_PORTS = "30000-32767"


def _advertise_address(text: str) -> str:
    """Parse the address. A wildcard means the same as none, so that the server chooses one."""
    address = flags.parse_ip(text)
    return "" if address in ("0.0.0.0", "::") else address


def _node_ports(text: str) -> str:
    """Return any form of a range as FIRST-LAST. Port 0 is left out, because a Service uses it to ask for any port."""
    ports = addresses.parse_port_range(text.strip() or NODE_PORTS)
    if ports[-1] == 0:
        raise ValueError("the range has no port above 0")
    return f"{max(ports[0], 1)}-{ports[-1]}"


class Options(AuditOptions, AuthOptions, ComponentOptions, ProfilingOptions):
    """The command line of kube-apiserver. `config.load` checks the flags against each other."""

    admission_control: list[str] = option.strings((), "The admission plugins that run. All others are disabled.")
    admission_control_config_file: str = option.string(
        "", "A file with an AdmissionConfiguration, for plugins that take settings, such as PodSecurity."
    )
    advertise_address: str = option.custom(
        "",
        _advertise_address,
        "The address that this server publishes as an endpoint of the Service `kubernetes`. Set it on a machine with "
        "several networks.",
        kind="ip",
    )
    allow_privileged: bool = option.boolean(
        False, "Accept pods with securityContext.privileged, which kube-proxy and most network plugins need."
    )
    anonymous_auth: bool = option.boolean(
        True,
        "Treat a request without credentials as the user system:anonymous. If you turn it off, kubeadm's probes and "
        "joins get 401.",
    )
    api_audiences: list[str] = option.strings(
        (),
        "Accept only tokens that were issued for one of these audiences. Unset, they are those of "
        "--service-account-issuer.",
    )
    apiserver_count: int = option.integer(
        1, "How many API servers the Service `kubernetes` lists at most, with --endpoint-reconciler-type=master-count."
    )
    bind_address: str = option.ip(
        "0.0.0.0", "The local address that accepts connections. 0.0.0.0 stands for all of the machine's addresses."
    )
    cert_dir: str = option.string(
        "/var/run/kubernetes",
        "Where the server keeps the certificate that it signs for itself if there is no --tls-cert-file.",
    )
    client_ca_file: str = option.string(
        "",
        "The CAs whose client certificates are accepted. A certificate's CN becomes the user, and each O becomes a "
        "group.",
    )
    cors_allowed_origins: list[str] = option.strings((), "Regular expressions for the origins that CORS allows.")
    default_not_ready_toleration_seconds: int = option.integer(
        300,
        "How many seconds a pod stays on a node that reports NotReady, unless the pod says otherwise. It applies to "
        "new pods.",
    )
    default_unreachable_toleration_seconds: int = option.integer(
        300,
        "How many seconds a pod stays on a node that has gone silent, unless the pod says otherwise. Lower it to have "
        "new pods replaced sooner.",
    )
    default_watch_cache_size: int = option.integer(
        100,
        "Remember at least this many changes of each resource. A watcher that falls further behind may have to list "
        "again.",
    )
    disable_admission_plugins: list[str] = option.strings(
        (), "Turn off these admission plugins, which would run by default, such as DefaultStorageClass."
    )
    enable_admission_plugins: list[str] = option.strings(
        (), "Also run these admission plugins, such as NodeRestriction. The default ones stay on."
    )
    enable_bootstrap_token_auth: bool = option.boolean(
        False, "Let clients log in with the tokens of 'kubeadm token'. A joining node needs this."
    )
    encryption_provider_config: str = option.string(
        "",
        "A file with an EncryptionConfiguration, which says what to encrypt in etcd and with which keys. An existing "
        "object is encrypted at its next write.",
    )
    encryption_provider_config_automatic_reload: bool = option.boolean(
        False,
        "Notice changes to the encryption file, so that you can rotate keys without a restart. All KMS plugins then "
        "share one health check.",
    )
    endpoint_reconciler_type: str = option.string(
        "lease",
        "With 'lease', the running API servers list themselves as the endpoints of the Service `kubernetes`. With "
        "'master-count', a crashed server stays listed until another takes its place. With 'none', you list them.",
    )
    etcd_cafile: str = option.string(
        "", "The CA that signed etcd's certificate. With kubeadm, it is not the cluster's main CA."
    )
    etcd_certfile: str = option.string("", "The client certificate that this server shows to etcd.")
    etcd_compaction_interval: float = option.duration(
        300,
        "How often to make etcd discard old revisions. With 0, the database keeps growing unless etcd compacts by "
        "itself.",
    )
    etcd_healthcheck_timeout: float = option.duration(2, "How long /healthz and /livez wait for etcd.")
    etcd_readycheck_timeout: float = option.duration(2, "How long /readyz waits for etcd.")
    etcd_keyfile: str = option.string("", "The private key that belongs to --etcd-certfile.")
    etcd_prefix: str = option.string(
        "/registry", "The beginning of every key in etcd. Clusters that share an etcd each need their own."
    )
    etcd_servers: list[str] = option.strings(
        (),
        "The client URLs of etcd, such as https://127.0.0.1:2379. Name all members of an external etcd, so that one "
        "may fail.",
    )
    event_ttl: float = option.duration(
        3600, "How long an Event stays after its last change, and so in 'kubectl get events'. With 0, it stays."
    )
    external_hostname: str = option.string(
        "", "One more DNS name for the certificate that the server signs for itself."
    )
    kubelet_certificate_authority: str = option.string(
        "", "The CA that must have signed the kubelets' serving certificates. Without it, they are not verified."
    )
    kubelet_client_certificate: str = option.string(
        "", "The certificate that this server shows to kubelets, for 'kubectl logs', 'exec' and 'port-forward'."
    )
    kubelet_client_key: str = option.string("", "The private key that belongs to --kubelet-client-certificate.")
    kubelet_preferred_address_types: list[str] = option.strings(
        ADDRESS_TYPES,
        "Which of a Node's addresses to call its kubelet at, best first. Begin with InternalIP if the nodes' names do "
        "not resolve.",
    )
    kubelet_timeout: float = option.duration(30, "How long to try to connect to a kubelet.")
    kubernetes_service_node_port: int = option.integer(
        0, "If not 0, the Service `kubernetes` is created with the type NodePort and this port."
    )
    enable_priority_and_fairness: bool = option.boolean(
        True, "If true, the sum of the two limits of requests in flight is shared out among priority levels."
    )
    max_mutating_requests_inflight: int = option.integer(
        200,
        "How many writes are served at once; 0 sets no limit. With priority and fairness, it is added to "
        "--max-requests-inflight.",
    )
    max_requests_inflight: int = option.integer(
        400,
        "How many reads are served at once, apart from watches; 0 sets no limit. Raise it if clients get 429 from a "
        "server with CPU to spare.",
    )
    min_request_timeout: int = option.integer(
        1800,
        "A watch without a timeout of its own ends after between one and two times this many seconds. Its client then "
        "reconnects.",
    )
    enable_aggregator_routing: bool = option.boolean(
        False, "A webhook's Service without endpoints fails as such, and not as its cluster IP would."
    )
    aggregator_reject_forwarding_redirect: bool = option.boolean(
        True, "Redirections by aggregated API servers are not passed on to clients."
    )
    proxy_client_cert_file: str = option.string(
        "",
        "The certificate that this server shows when it passes a request to an aggregated API server, such as "
        "metrics-server.",
    )
    proxy_client_key_file: str = option.string("", "The private key that belongs to --proxy-client-cert-file.")
    request_timeout: float = option.duration(
        60, "Give up on a request after this long. Watches and streams such as exec are exempt."
    )
    requestheader_allowed_names: list[str] = option.strings(
        (),
        "Trust a front proxy only if its certificate has one of these CNs. An empty list trusts every certificate "
        "from --requestheader-client-ca-file.",
    )
    requestheader_client_ca_file: str = option.string(
        "",
        "The CAs that sign the certificates of front proxies. Such a proxy may name any user in a header, so do not "
        "use the CA of ordinary clients.",
    )
    requestheader_extra_headers_prefix: list[str] = option.strings(
        (),
        "A front proxy's headers that begin like this become extra attributes of the user. The usual prefix is "
        "X-Remote-Extra-.",
    )
    requestheader_group_headers: list[str] = option.strings(
        (), "The headers in which a front proxy names the user's groups, usually X-Remote-Group."
    )
    requestheader_username_headers: list[str] = option.strings(
        (), "The headers in which a front proxy names the user, usually X-Remote-User."
    )
    runtime_config: dict[str, str] = option.configuration_map(
        "Turn versions of API groups on or off, as in batch/v1=false. An alpha or beta API often needs this beside "
        "its feature gate."
    )
    secure_port: int = option.integer(
        6443, "The HTTPS port of the API. If you change it, change the kubeconfigs and the probes too."
    )
    service_account_extend_token_expiration: bool = option.boolean(
        True, "Make the tokens that are projected into pods good for a year, for old clients."
    )
    service_account_issuer: list[str] = option.strings(
        (),
        "The 'iss' claim of ServiceAccount tokens. To change it, put the new value first and keep the old one, whose "
        "tokens then stay valid.",
    )
    service_account_key_file: list[str] = option.strings(
        (),
        "The PEM keys that check the signatures of ServiceAccount tokens. While you rotate the key, give both the old "
        "and the new one.",
    )
    service_account_lookup: bool = option.boolean(
        True, "Reject a token from a Secret once that Secret or its ServiceAccount is deleted."
    )
    service_account_signing_key_file: str = option.string(
        "",
        "The private key that signs new ServiceAccount tokens. Its public half belongs in --service-account-key-file.",
    )
    service_cluster_ip_range: str = option.custom(
        _SERVICE_RANGE,
        lambda text: text or _SERVICE_RANGE,
        "The network from which Services get their cluster IPs, or two for dual stack. Keep it apart from the "
        "networks of pods and nodes.",
        kind="string",
    )
    service_node_port_range: str = option.custom(
        NODE_PORTS,
        _node_ports,
        "The ports that a Service may open on the nodes, as FIRST-LAST. Widen it if you need a nodePort outside it.",
        kind="portRange",
    )
    shutdown_delay_duration: float = option.duration(
        0, "After SIGTERM, fail /readyz but go on serving for this long, so that a load balancer can turn away first."
    )
    shutdown_send_retry_after: bool = option.boolean(
        False, "Keep the port open while the last requests finish, and tell new clients with a 429 to try again."
    )
    shutdown_watch_termination_grace_period: float = option.duration(
        0, "When stopping, end the watches one by one within this time, so that their clients do not all move at once."
    )
    disable_http2_serving: bool = option.boolean(
        False, "Offer only HTTP/1.1. Each watch then needs its own connection, and clients cannot ping the server."
    )
    disable_pod_subresources: list[str] = option.strings(
        (), "The subresources of pods that nobody may use, such as exec or portforward."
    )
    goaway_chance: float = option.number(
        0.0,
        "The share of HTTP/2 requests, up to 0.02, after which the client must reconnect. "
        "It evens out the load of several servers.",
    )
    http2_max_streams_per_connection: int = option.integer(
        0, "How many requests and watches one HTTP/2 connection may carry at once. 0 means 100."
    )
    storage_backend: str = option.string("etcd3", "Where objects are stored. It must be 'etcd3'.")
    strict_transport_security_directives: list[str] = option.strings(
        (), "The directives of the HSTS header, for example max-age=31536000,includeSubDomains."
    )
    tls_cert_file: str = option.string(
        "", "The PEM certificate that clients see. It must have every name and address that they connect to."
    )
    tls_cipher_suites: list[str] = option.strings(
        (), "Accept only these cipher suites up to TLS 1.2, as hardening guides ask. Otherwise the TLS library chooses."
    )
    tls_min_version: str = option.string(
        "", f"Refuse clients whose TLS is older than this: {', '.join(tls_names.VERSIONS)}."
    )
    tls_private_key_file: str = option.string("", "The PEM key that belongs to --tls-cert-file.")
    token_auth_file: str = option.string(
        "",
        "A CSV file of fixed bearer tokens, with the columns token, user, UID and groups. They never expire, so use "
        "it only for experiments.",
    )

    # Upstream has removed these.
    enable_swagger_ui: bool = option.boolean()
    kubelet_https: bool = option.boolean(True)


def flag_set() -> flags.FlagSet:
    """Return every flag of the program."""
    known = option.flag_set(
        Options,
        "kube-apiserver",
        "kube-apiserver is what kubectl and all other components talk to, and the only one that talks to etcd. It "
        "checks who sent a request, whether they may do that, and whether the object is valid. Then it stores the "
        "object and tells everyone who is watching.",
    )
    known.takes_version = True
    known.deprecate("apiserver-count", "apiserver-count is deprecated and will be removed in a future version.")
    known.rename(
        "audit-webhook-batch-initial-backoff",
        "audit-webhook-initial-backoff",
        "Deprecated, use --audit-webhook-initial-backoff instead.",
    )
    known.deprecate(
        "admission-control",
        "Use --enable-admission-plugins or --disable-admission-plugins instead. Will be removed in a future version.",
    )
    known.flags["runtime-config"].notices = runtime_config.notices
    _removed(known)
    return common_options.know_upstream_flags(known)


def _removed(known: flags.FlagSet) -> None:
    """Declare obsolete flags found in older clusters' units. Neither switch had an effect when upstream removed it."""
    known.rename(
        "experimental-encryption-provider-config", "encryption-provider-config", "use --encryption-provider-config."
    )
    known.remove("enable-swagger-ui", "swagger 1.2 support has been removed")
    known.remove(
        "kubelet-https", "API Server connections to kubelets always use https. This flag will be removed in 1.22."
    )
