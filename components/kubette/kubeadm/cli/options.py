"""Pure: the parsed flags of kubeadm."""

from kubette.component_base.cli import flags


class Options(flags.Options):
    """The type of every flag that some command has. An instance has only the flags of its own command and release.

    Commands declare their flags themselves, because defaults and help differ between them. A test compares the
    declarations with these annotations.
    """

    allow_deprecated_api: bool
    allow_experimental_api: bool
    allow_experimental_upgrades: bool
    allow_missing_template_keys: bool
    allow_release_candidate_upgrades: bool
    apiserver_advertise_address: str
    apiserver_bind_port: int
    apiserver_cert_extra_sans: list[str]
    apiserver_extra_args: dict[str, str]
    cert_dir: str
    certificate_key: str
    certificate_renewal: bool
    cleanup_tmp_dir: bool
    client_name: str
    component_configs: list[str]
    config: str
    context_lines: int
    control_plane: bool
    control_plane_endpoint: str
    controller_manager_extra_args: dict[str, str]
    cri_socket: str
    description: str
    discovery_file: str
    discovery_token: str
    discovery_token_ca_cert_hash: list[str]
    discovery_token_unsafe_skip_ca_verification: bool
    dry_run: bool
    etcd_upgrade: bool
    feature_gates: dict[str, bool]
    force: bool
    groups: list[str]
    ignore_preflight_errors: list[str]
    image_repository: str
    kubeconfig: str
    kubeconfig_dir: str
    kubelet_version: str
    kubernetes_version: str
    new_config: str
    node_name: str
    old_config: str
    org: list[str]
    output: str
    patches: str
    pod_network_cidr: str
    print_config: bool
    print_join_command: bool
    print_manifest: bool
    rootfs: str
    scheduler_extra_args: dict[str, str]
    service_cidr: str
    service_dns_domain: str
    show_managed_fields: bool
    skip_certificate_key_print: bool
    skip_phases: list[str]
    skip_token_print: bool
    tls_bootstrap_token: str
    token: str
    token_ttl: float
    ttl: float
    upload_certs: bool
    usages: list[str]
    v: int
    vmodule: str
    validity_period: float
    yes: bool

    offered: set[str]  # the names of the flags that the command takes

    # These are not flags: `kubeadm upgrade` takes them from its configuration file.
    image_pull_policy: str
    image_pull_serial: bool
    timeouts: dict[str, float]
