"""The flags that kube-controller-manager and kube-scheduler share."""

from kubette.component_base.cli import flags, option
from kubette.component_base.cli.common_options import ComponentOptions, ProfilingOptions
from kubette.component_base.crypto import tls_names


class ServingOptions(flags.Options):
    """The flags of the secure port (upstream's SecureServing and delegating options).

    Each program sets its own port.
    """

    bind_address: str = option.ip(
        "0.0.0.0",
        "The local address of the HTTPS server. With 127.0.0.1, other machines cannot reach its health checks and "
        "metrics.",
    )
    secure_port: int = option.integer(
        0,
        "The HTTPS port for health checks and metrics. A second instance on one machine needs another port, or 0 for "
        "none.",
    )
    tls_cert_file: str = option.string(
        help="The PEM certificate that the HTTPS server shows to clients. Without one, the program signs its own."
    )
    tls_private_key_file: str = option.string(help="The PEM key that belongs to --tls-cert-file.")
    tls_cipher_suites: list[str] = option.strings(
        (), "Accept only these cipher suites up to TLS 1.2, as hardening guides ask. Otherwise the TLS library chooses."
    )
    tls_min_version: str = option.string(
        "", f"Refuse clients whose TLS is older than this: {', '.join(tls_names.VERSIONS)}."
    )
    client_ca_file: str = option.string(
        help=(
            "The CAs whose client certificates are accepted. A certificate's CN becomes the user, and each O becomes a "
            "group."
        )
    )
    requestheader_client_ca_file: str = option.string(
        help=(
            "The CAs that sign the certificates of front proxies. Such a proxy may name any user in a header, so do "
            "not use the CA of ordinary clients."
        )
    )
    requestheader_allowed_names: list[str] = option.strings(
        [],
        "Trust a front proxy only if its certificate has one of these CNs. An empty list trusts every certificate "
        "from --requestheader-client-ca-file.",
    )
    requestheader_username_headers: list[str] = option.strings(
        ["x-remote-user"], "The headers in which a front proxy names the user, usually X-Remote-User."
    )
    requestheader_group_headers: list[str] = option.strings(
        ["x-remote-group"], "The headers in which a front proxy names the user's groups, usually X-Remote-Group."
    )
    requestheader_uid_headers: list[str] = option.strings(
        (), "The headers in which a front proxy passes the user's UID, usually X-Remote-Uid."
    )
    requestheader_extra_headers_prefix: list[str] = option.strings(
        ["x-remote-extra-"],
        "A front proxy's headers that begin like this become extra attributes of the user. The usual prefix is "
        "X-Remote-Extra-.",
    )
    authentication_token_webhook_cache_ttl: float = option.duration(
        10, "How long the result of a TokenReview is cached."
    )
    authorization_webhook_cache_authorized_ttl: float = option.duration(
        10, "How long a SubjectAccessReview that allows a request is cached."
    )
    authorization_webhook_cache_unauthorized_ttl: float = option.duration(
        10, "How long a SubjectAccessReview that does not allow a request is cached."
    )
    authentication_kubeconfig: str = option.string(
        help=(
            "The kubeconfig with which this program asks the API server whose token a caller has sent. Its user must "
            "be allowed to create TokenReviews."
        )
    )
    authentication_skip_lookup: bool = option.boolean(
        help=(
            "Trust only the CAs that flags name, and do not read the others from the ConfigMap "
            "extension-apiserver-authentication."
        )
    )
    authorization_kubeconfig: str = option.string(
        help=(
            "The kubeconfig with which this program asks the API server what a caller may do. Its user must be allowed "
            "to create SubjectAccessReviews."
        )
    )
    authorization_always_allow_paths: list[str] = option.strings(
        ["/healthz", "/readyz", "/livez"],
        "The paths that anyone may read. The kubelet's probes have no credentials, so keep the health checks in this "
        "list.",
    )


class LeaderElectionOptions(flags.Options):
    """Upstream's LeaderElectionConfiguration. Each program sets the name of its own lease."""

    leader_elect: bool = option.boolean(
        True,
        "Work only while holding a Lease, so that just one of several instances is active. A single instance can do "
        "without it.",
    )
    leader_elect_lease_duration: float = option.duration(
        15.0,
        "How long the Lease must go unrenewed before another instance takes over. A shorter time speeds up a failover.",
    )
    leader_elect_renew_deadline: float = option.duration(
        10.0,
        "The leader gives up if it cannot renew its Lease for this long. Raise it, and the lease duration, if a slow "
        "API server causes restarts.",
    )
    leader_elect_retry_period: float = option.duration(
        2.0, "The pause between two attempts to take or renew the Lease."
    )
    leader_elect_resource_lock: str = option.string("leases", "What the instances compete for. It must be 'leases'.")
    leader_elect_resource_name: str = option.string(
        "", "Which Lease the instances compete for. A second scheduler that works beside the first needs its own."
    )
    leader_elect_resource_namespace: str = option.string("kube-system", "The namespace that holds the Lease.")

    def lock_problem(self) -> str:
        return "" if self.leader_elect_resource_lock == "leases" else 'resourceLock value must be "leases"'


class ElectedOptions(ComponentOptions, ProfilingOptions, ServingOptions, LeaderElectionOptions):
    """The flags of a component that works only while it holds its lease."""

    kubeconfig: str = option.string(
        help="The kubeconfig that says where the API server is and which credentials to show it."
    )
    master: str = option.string(help="Connect to this URL, whichever server the kubeconfig names.")
