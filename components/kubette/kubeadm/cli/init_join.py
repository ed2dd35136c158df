"""`kubeadm init` and `kubeadm join`."""

import re
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kubette.api import changes
from kubette.component_base import logs, version
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli import config as config_commands
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.cli.phase_commands import Workflow, with_phases
from kubette.kubeadm.configuration import config, joining, patches, timeouts, validation
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.configuration.parts import APIEndpoint
from kubette.kubeadm.host import local_address
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

if TYPE_CHECKING:
    from kubette.kubeadm.phases.context import Context

log = logs.logger(__name__)

# The flags that may be combined with --config. Any other would duplicate a setting of the file.
_BESIDE_CONFIG = {
    "config",
    "dry-run",
    "ignore-preflight-errors",
    "kubeconfig",
    "kubeconfig-dir",
    "node-name",
    "print-manifest",
    "skip-certificate-key-print",
    "skip-phases",
    "skip-token-print",
    "upload-certs",
}
_EXTRA_ARGS_FLAGS = {
    "apiserver-extra-args": "apiServer",
    "controller-manager-extra-args": "controllerManager",
    "scheduler-extra-args": "scheduler",
}


def _local_flags(flag_set: FlagSet) -> None:
    joins = flag_set.program.startswith("kubeadm join")
    only_control_plane = " It counts only with --control-plane." if joins else ""
    command_line.config_flag(flag_set)
    flag_set.string("node-name", "", "What this machine's Node is called, if not by its hostname.")
    flag_set.string(
        "apiserver-advertise-address",
        "",
        "The address at which others reach this node's API server. Set it if the default route leads through the "
        f"wrong interface.{only_control_plane}",
    )
    flag_set.int(
        "apiserver-bind-port", config.API_PORT, f"The HTTPS port of this node's API server.{only_control_plane}"
    )
    flag_set.string("cri-socket", "", command_line.CRI_SOCKET)
    command_line.dry_run_flag(flag_set)
    flag_set.strings("ignore-preflight-errors", (), command_line.IGNORED)
    flag_set.string(
        "patches",
        "",
        "A directory of patches for the static pods, the kubelet's configuration and the add-ons, with names such as "
        "etcd+merge.yaml. Pass it again at each upgrade.",
    )
    purpose = (
        "The key that 'init --upload-certs' printed. It lets a new control plane node fetch the CAs."
        if joins
        else "Your own key for --upload-certs, in place of a random one."
    )
    flag_set.string("certificate-key", "", f"{purpose} It has 64 hexadecimal digits.")
    command_line.skip_phases_flag(flag_set)


def _local(options: Options, document: dict[str, Any], endpoint: APIEndpoint, address: str) -> Local:
    """Return this machine's settings, from the flags or from nodeRegistration and localAPIEndpoint."""
    registration = document.get("nodeRegistration") or {}
    name = options.node_name or registration.get("name") or socket.gethostname().lower()
    taints = registration.get("taints")
    local = Local(
        name,
        address,
        endpoint.get("bindPort") or options.apiserver_bind_port or config.API_PORT,
        _socket(options.cri_socket or registration.get("criSocket") or command_line.default_socket(options)),
        command_line.ignored_checks(options.ignore_preflight_errors, registration.get("ignorePreflightErrors")),
        None if taints is None else tuple(taints),
        config.arguments(registration.get("kubeletExtraArgs")),
        registration.get("imagePullPolicy") or "IfNotPresent",
        registration.get("imagePullSerial") is not False,
    )
    config.refuse(
        (
            *validation.node_registration(local.node_name, local.cri_socket),
            *validation.port("localAPIEndpoint.bindPort", local.bind_port),
        )
    )
    return local


def _socket(text: str) -> str:
    if "://" in text:
        return text
    log.line(
        "W",
        "Usage of CRI endpoints without URL scheme is deprecated and can cause kubelet errors in the future. "
        f'Automatically prepending scheme "unix" to the "criSocket" with value "{text}". Please update '
        "your configuration!",
    )
    return f"unix://{text}"


def init(options: Options) -> None:
    context = _init_context(options)
    from kubette.kubeadm.phases import init as phases
    from kubette.kubeadm.phases import workflow

    say(f"[init] Using Kubernetes version: {context.cluster.kubernetes_version}")
    command_line.run(workflow.run(phases.PHASES, context, with_current_names(options.skip_phases)))


def with_current_names(words: Sequence[str]) -> list[str]:
    """Replace the name that a part of the phase kubelet-finalize had until v1.31."""
    if changes.EXPERIMENTAL_CERT_ROTATION_IS_GONE.is_in(version.major_minor()[1]):
        return list(words)
    return [re.sub(r"(^|/)experimental-cert-rotation$", r"\1enable-client-cert-rotation", word) for word in words]


def init_phase(phase: Sequence[str], options: Options) -> None:
    from kubette.kubeadm.phases import init as phases
    from kubette.kubeadm.phases import upload, workflow

    context = _init_context(options)
    if options.print_manifest:
        say(upload.manifest(context, phase[-1]))
    else:
        command_line.run(workflow.run_one(phases.PHASES, phase, context))


def _init_flags(flag_set: FlagSet) -> None:
    _local_flags(flag_set)
    flag_set.strings(
        "apiserver-cert-extra-sans",
        (),
        "More names and addresses for the API server's certificate. Add each one that clients will connect to, such "
        "as a public name.",
    )
    flag_set.string("cert-dir", config.PKI_DIR, "The directory with the cluster's CAs, certificates and keys.")
    flag_set.string(
        "control-plane-endpoint",
        "",
        "The HOST[:PORT] that leads to all API servers, usually a load balancer. Without it, no second control plane "
        "node can join.",
    )
    flag_set.string(
        "image-repository",
        "registry.k8s.io",
        "The registry in the names of the control plane's images. Change it to use a mirror.",
    )
    command_line.version_flag(flag_set)
    flag_set.string(
        "pod-network-cidr",
        "",
        "The network from which each node gets a range for its pods, such as 10.244.0.0/16. Your network plugin may "
        "expect a certain one.",
    )
    flag_set.string(
        "service-cidr",
        "10.96.0.0/12",
        "The network from which Services get their cluster IPs. Change it if it overlaps one that you already use.",
    )
    flag_set.string(
        "service-dns-domain",
        "cluster.local",
        "The ending of the cluster's DNS names, as in web.default.svc.cluster.local.",
    )
    flag_set.string(
        "token",
        "",
        "Your own token for joining nodes, in place of a random one. 'kubeadm token generate' prints a valid one.",
    )
    flag_set.duration(
        "token-ttl", config.DEFAULT_TOKEN_TTL_S, "How long nodes can join with the token. 0 sets no limit."
    )
    flag_set.bool(
        "upload-certs",
        False,
        "Keep the CAs and their keys in an encrypted Secret for two hours, so that you need not copy them to further "
        "control plane nodes.",
    )
    flag_set.bool(
        "skip-certificate-key-print",
        False,
        "Keep the key of --upload-certs out of the output, for example if that goes to a log.",
    )
    flag_set.bool("skip-token-print", False, "Keep the token out of the output, for example if that goes to a log.")
    command_line.feature_gates_flag(flag_set)
    for name, section in _EXTRA_ARGS_FLAGS.items():
        flag_set.mapping(name, help="More flags for this component, as in name=value,other=value.")
        flag_set.flags[name].is_hidden = True
        if changes.EXTRA_ARGS_FLAGS_ARE_DEPRECATED.is_in(version.major_minor()[1]):
            advice = f"use 'ClusterConfiguration.{section}.extraArgs' instead"
            flag_set.deprecate(name, f"{advice}. This flag will be removed in a future version")


def _extra_args(options: Options) -> dict[str, dict[str, Any]]:
    """Return the components' sections of a ClusterConfiguration, as far as the flags fill them."""
    given = (options.apiserver_extra_args, options.controller_manager_extra_args, options.scheduler_extra_args)
    sections = {}
    for section, flags in zip(_EXTRA_ARGS_FLAGS.values(), given, strict=True):
        if flags:
            sections[section] = {"extraArgs": [{"name": name, "value": value} for name, value in flags.items()]}
    return sections


def _init_phase_flags(flag_set: FlagSet) -> None:
    _init_flags(flag_set)
    command_line.admin_flags(flag_set)
    flag_set.string(
        "kubeconfig-dir",
        config.KUBERNETES_DIR,
        "The directory that receives admin.conf and the components' kubeconfigs.",
    )
    flag_set.bool("print-manifest", False, "Only show the addon's YAML, so that you can edit and apply it yourself.")


def _init_context(options: Options) -> "Context":
    from kubette.kubeadm.configuration import cluster_config
    from kubette.kubeadm.phases import external_ca
    from kubette.kubeadm.phases.context import Context

    loaded = config_commands.load_beside(options, _BESIDE_CONFIG)
    document = (loaded.by_kind.get("InitConfiguration") if loaded else None) or {}
    if loaded:
        cluster = loaded.cluster(command_line.own_release())
    else:
        cluster = Cluster(
            kubernetes_version=command_line.chosen_version(options.kubernetes_version),
            control_plane_endpoint=options.control_plane_endpoint,
            pod_subnet=options.pod_network_cidr,
            service_subnet=options.service_cidr,
            dns_domain=options.service_dns_domain,
            image_repository=options.image_repository,
            api_server_cert_sans=tuple(options.apiserver_cert_extra_sans),
            certificates_dir=options.cert_dir,
            feature_gates=options.feature_gates,
            components=_extra_args(options),
            kubeadm_version=version.git_version(),
        ).settled(options.apiserver_bind_port)
    cluster_config.check_age(cluster)
    tokens = document.get("bootstrapTokens") or []
    for token in (options.token, *(wish.get("token", "") for wish in tokens)):
        if token:
            config.parse_token(token)
    options.skip_phases = options.skip_phases or document.get("skipPhases") or []
    endpoint = document.get("localAPIEndpoint") or APIEndpoint()
    address = local_address.chosen(options.apiserver_advertise_address or endpoint.get("advertiseAddress") or "")
    local_address.check(address)
    context = Context(
        cluster.without_skipped_addons(options.skip_phases),
        _local(options, document, endpoint, address),
        say,
        token=options.token,
        token_ttl_s=options.token_ttl,
        upload_certs=options.upload_certs,
        certificate_key=options.certificate_key or document.get("certificateKey") or "",
        skip_token_print=options.skip_token_print,
        skip_certificate_key_print=options.skip_certificate_key_print,
        bootstrap_tokens=tokens,
        kubelet_configuration=(loaded.by_kind.get("KubeletConfiguration") if loaded else None) or {},
        proxy_configuration=(loaded.by_kind.get("KubeProxyConfiguration") if loaded else None) or {},
    )
    if "kubeconfig" in options.changed:
        context.kubeconfig = Path(options.kubeconfig)
    if "kubeconfig-dir" in options.changed:
        context.kubeconfig_dir = Path(options.kubeconfig_dir)
    external_ca.check(context, SYSTEM_CLOCK.wall())
    _equip(context, options, document, "init")
    return context


def _equip(context: "Context", options: Options, document: dict[str, Any], command: str) -> None:
    """Set the timeouts, the patches and the directory of a dry run, for init and join alike."""
    context.timeouts = timeouts.seconds(document.get("timeouts"))
    context.patches = patches.load(options.patches or get_in(document, "patches", "directory") or "", say)
    context.dry_run = options.dry_run or bool(document.get("dryRun"))
    config.refuse(validation.certificate_key("certificateKey", context.certificate_key))
    if context.dry_run:
        from kubette.kubeadm import dry_run

        context.dry_run_directory = dry_run.new_directory(command)


def join(options: Options) -> None:
    from kubette.kubeadm.phases import join as phases
    from kubette.kubeadm.phases import workflow

    context = _join_context(options)
    command_line.run(workflow.run(phases.phases(version.minor()), context, options.skip_phases))
    say("[join] Finished dry-running successfully!" if context.dry_run else phases.epilogue(context))


def join_phase(phase: Sequence[str], options: Options) -> None:
    from kubette.kubeadm.phases import join as phases
    from kubette.kubeadm.phases import workflow

    context = _join_context(options)
    command_line.run(workflow.run_one(phases.phases(version.minor()), phase, context))


def _join_flags(flag_set: FlagSet) -> None:
    _local_flags(flag_set)
    flag_set.bool(
        "control-plane", False, "Also run the control plane's components here. Otherwise the machine becomes a worker."
    )
    flag_set.string(
        "token",
        "",
        "The token from 'kubeadm init' or 'kubeadm token create'. With it, the node and the cluster prove to each "
        "other who they are.",
    )
    flag_set.string(
        "discovery-token",
        "",
        "The token that checks the signature on the ConfigMap cluster-info, if it differs from --token.",
    )
    flag_set.string(
        "tls-bootstrap-token",
        "",
        "The token with which the kubelet asks for its first certificate, if it differs from --token.",
    )
    flag_set.string(
        "discovery-file",
        "",
        "Take the cluster's address and CA from this kubeconfig, a path or an HTTPS URL, and not by means of a token.",
    )
    flag_set.strings(
        "discovery-token-ca-cert-hash",
        (),
        "The fingerprint that the cluster's CA must have, as sha256:HEX. It keeps the node from joining an impostor.",
    )
    flag_set.bool(
        "discovery-token-unsafe-skip-ca-verification",
        False,
        "Join without the CA's fingerprint. Anyone who knows the token could then pose as the cluster.",
    )


def _join_context(options: Options) -> "Context":
    from kubette.kubeadm.phases import join as phases
    from kubette.kubeadm.phases.context import Context

    loaded = config_commands.load_beside(options, _BESIDE_CONFIG, "JoinConfiguration")
    if "discovery-file" not in options.offered:
        # As upstream, a phase that takes no flags for discovery uses the credentials of an earlier phase.
        options.discovery_file = f"{config.KUBERNETES_DIR}/admin.conf"
        options.args = []
    document = loaded.by_kind["JoinConfiguration"] if loaded else _join_document(options)
    discovery, bootstrap_token = joining.discovery(document)
    control_plane = document.get("controlPlane")
    endpoint = (control_plane or {}).get("localAPIEndpoint") or APIEndpoint()
    address = options.apiserver_advertise_address or endpoint.get("advertiseAddress")
    if not address and discovery.endpoint:
        address = command_line.run(phases.stable_address(discovery.endpoint))
    address = local_address.chosen(address or "")
    if control_plane is not None:
        local_address.check(address)
    options.skip_phases = options.skip_phases or document.get("skipPhases") or []
    context = Context(
        Cluster(kubernetes_version=version.git_version()),
        _local(options, document, endpoint, address),
        say,
        token=bootstrap_token,
        certificate_key=(control_plane or {}).get("certificateKey") or "",
        control_plane=control_plane is not None,
        discovery=discovery,
    )
    if document.get("caCertPath"):
        context.ca_certificate = Path(document["caCertPath"])
    _equip(context, options, document, "join")
    return context


def _join_document(options: Options) -> dict[str, Any]:
    """Turn the flags into a JoinConfiguration, so that flags and files are validated in the same way."""
    its_own = ("certificate-key", "apiserver-advertise-address", "apiserver-bind-port")
    if not options.control_plane and not options.changed.isdisjoint(its_own):
        flags = ", ".join(its_own)
        log.line(
            "W",
            (
                "[preflight] WARNING: --control-plane is also required when passing control-plane related flags "
                f"such as [{flags}]"
            ),
        )
    found: dict[str, Any] = {"tlsBootstrapToken": options.tls_bootstrap_token or options.token}
    if options.discovery_file:
        found["file"] = {"kubeConfigPath": options.discovery_file}
    if options.args:
        found["bootstrapToken"] = {
            "apiServerEndpoint": options.args[0],
            "token": options.discovery_token or options.token,
            "caCertHashes": options.discovery_token_ca_cert_hash,
            "unsafeSkipCAVerification": options.discovery_token_unsafe_skip_ca_verification,
        }
    document: dict[str, Any] = {"discovery": found}
    if options.control_plane:
        document["controlPlane"] = {"certificateKey": options.certificate_key}
    return document


INIT = with_phases(
    command("init", "Start a new cluster, with this machine as its first control plane node", init, _init_flags),
    Workflow("init", "Run one step of init alone, for example to replace a lost file", init_phase, _init_phase_flags),
)
JOIN = with_phases(
    command(
        "join [api-server-endpoint]",
        "Add this machine to a cluster, as a worker or as another control plane node",
        join,
        _join_flags,
        args_max=1,
    ),
    Workflow("join", "Run one step of join alone", join_phase, _join_flags),
)
