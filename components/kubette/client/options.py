"""The flags that kube-controller-manager and kube-scheduler share."""

from kubette.component_base.cli import flags, option
from kubette.component_base.cli.common_options import ComponentOptions, ProfilingOptions
from kubette.component_base.crypto import tls_names


class ServingOptions(flags.Options):
    """The flags of the secure port (upstream's SecureServing and delegating options).

    Each program sets its own port.
    """

    bind_address: str = option.ip("0.0.0.0", "The IP address on which to listen for the --secure-port port.")
    secure_port: int = option.integer(
        0, "The port on which to serve HTTPS with authentication and authorization. If 0, don't serve HTTPS at all."
    )
    tls_cert_file: str = option.string(
        help="File containing the default x509 certificate for HTTPS. If not given, a self-signed certificate is made."
    )
    tls_private_key_file: str = option.string(
        help="File containing the default x509 private key matching --tls-cert-file."
    )
    tls_cipher_suites: list[str] = option.strings(
        (), "Comma-separated list of cipher suites for the server. If omitted, those of the TLS library are used."
    )
    tls_min_version: str = option.string(
        "", f"Minimum TLS version supported. Possible values: {', '.join(tls_names.VERSIONS)}"
    )
    client_ca_file: str = option.string(
        help="If set, a client certificate signed by one of these authorities is an identity."
    )
    requestheader_client_ca_file: str = option.string(
        help="Root certificate bundle of front proxies whose requests name the user in headers."
    )
    requestheader_allowed_names: list[str] = option.strings(
        [], "Common names of client certificates that may name the user in headers; empty allows any."
    )
    requestheader_username_headers: list[str] = option.strings(
        ["x-remote-user"], "Request headers to inspect for usernames."
    )
    requestheader_group_headers: list[str] = option.strings(
        ["x-remote-group"], "Request headers to inspect for groups."
    )
    requestheader_uid_headers: list[str] = option.strings((), "Request headers to inspect for UIDs.")
    requestheader_extra_headers_prefix: list[str] = option.strings(
        ["x-remote-extra-"], "Prefixes of the request headers to inspect for a user's extra attributes."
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
        help="kubeconfig of an account that may create tokenreviews.authentication.k8s.io."
    )
    authentication_skip_lookup: bool = option.boolean(
        help="If false, the authorities that no flag names are looked up in the cluster."
    )
    authorization_kubeconfig: str = option.string(
        help="kubeconfig of an account that may create subjectaccessreviews.authorization.k8s.io."
    )
    authorization_always_allow_paths: list[str] = option.strings(
        ["/healthz", "/readyz", "/livez"], "HTTP paths to skip during authorization."
    )


class LeaderElectionOptions(flags.Options):
    """Upstream's LeaderElectionConfiguration. Each program sets the name of its own lease."""

    leader_elect: bool = option.boolean(
        True, "Start a leader election client and gain leadership before executing the main loop."
    )
    leader_elect_lease_duration: float = option.duration(
        15.0, "How long non-leader candidates wait after the last renewal they observed."
    )
    leader_elect_renew_deadline: float = option.duration(
        10.0, "How long the leader tries to renew before it stops leading."
    )
    leader_elect_retry_period: float = option.duration(
        2.0, "How long clients wait between tries of acquisition and renewal."
    )
    leader_elect_resource_lock: str = option.string(
        "leases", "The type of resource object that is used for locking. Only 'leases' is supported."
    )
    leader_elect_resource_name: str = option.string("", "The name of the lease.")
    leader_elect_resource_namespace: str = option.string("kube-system", "The namespace of the lease.")


class ElectedOptions(ComponentOptions, ProfilingOptions, ServingOptions, LeaderElectionOptions):
    """The flags of a component that works only while it holds its lease."""

    kubeconfig: str = option.string(help="Path to kubeconfig file with authorization and master location information.")
    master: str = option.string(help="The address of the Kubernetes API server (overrides any value in kubeconfig).")
