"""`kubeadm certs …` and `kubeadm kubeconfig user`."""

import datetime
import functools
from pathlib import Path

from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet, format_duration
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli import config as config_commands
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

_RESTART = (
    "\nDone renewing certificates. You must restart the kube-apiserver, kube-controller-manager, kube-scheduler and "
    "etcd, so that they can use the new certificates."
)


def _flags(flag_set: FlagSet) -> None:
    command_line.admin_flags(flag_set)
    command_line.config_flag(flag_set)
    flag_set.string("cert-dir", config.PKI_DIR, "The directory with the cluster's CAs, certificates and keys.")


def _cluster(options: Options, prefix: str, quiet: bool = False) -> Cluster:
    if options.config:
        return config_commands.load(options.config).cluster(command_line.own_release())
    from kubette.kubeadm.configuration import cluster_config

    return command_line.run(
        cluster_config.fetch_or_default(Path(options.kubeconfig), prefix, (lambda _: None) if quiet else say)
    )


def _directory(options: Options, cluster: Cluster) -> Path:
    return Path(options.cert_dir if "cert-dir" in options.changed else cluster.certificates_dir)


def _check_expiration_flags(flag_set: FlagSet) -> None:
    _flags(flag_set)
    command_line.output_flag(flag_set)


def check_expiration(options: Options) -> None:
    command_line.check_output(options)
    text = options.output == "text"
    cluster = _cluster(options, "check-expiration", quiet=not text)
    from kubette.kubeadm.certificates import expiration, renewal

    leaves, authorities = renewal.findings(
        renewal.Place(_directory(options, cluster), Path(config.KUBERNETES_DIR)), not cluster.etcd_external
    )
    if text:
        say(expiration.report(leaves, authorities, command_line.now()))
    else:
        command_line.show(expiration.document(leaves, authorities, command_line.now()), options.output)


def renew(wanted: str, options: Options) -> None:
    from kubette.kubeadm.certificates import expiration, pki, renewal

    known = {managed.name: managed for managed in expiration.MANAGED}
    cluster = _cluster(options, "renew")
    chosen = expiration.managed(not cluster.etcd_external) if wanted == "all" else [known[wanted]]
    place = renewal.Place(_directory(options, cluster), Path(config.KUBERNETES_DIR))
    renewal.renew(place, chosen, command_line.now(), say, pki.validities(cluster)[1], cluster.key_algorithm)
    if wanted == "all":
        say(_RESTART)


def _renew_commands() -> list[Command]:
    from kubette.kubeadm.certificates import expiration

    helps = {one.name: f"Sign the certificate in {one.file_name} again" for one in expiration.MANAGED}
    helps["all"] = "Sign every certificate on this node again, except those of the CAs and the kubelet"
    return [command(name, short, functools.partial(renew, name), _flags) for name, short in helps.items()]


def _kubeconfig_user_flags(flag_set: FlagSet) -> None:
    command_line.admin_flags(flag_set)
    flag_set.string("client-name", "", "Who the user is. RBAC sees this name, which becomes the certificate's CN.")
    command_line.config_flag(flag_set)
    flag_set.strings("org", (), "The user's groups, for role bindings. Each becomes an O in the certificate.")
    flag_set.string("token", "", "Put this bearer token into the kubeconfig, and sign no certificate.")
    flag_set.duration(
        "validity-period",
        8760 * 3600.0,
        "How long the user can log in. Keep it short, because Kubernetes cannot revoke a certificate.",
    )


def kubeconfig_user(options: Options) -> None:
    if options.validity_period <= 0:
        period = format_duration(options.validity_period)
        raise ConfigError(f"the validity period of a client certificate must be positive, not {period}")
    cluster = _cluster(options, "kubeconfig", quiet=True)
    from kubette.kubeadm.certificates import kubeconfigs, pki
    from kubette.kubeadm.host import local_address
    from kubette.stdx import go_yaml

    address = "" if cluster.control_plane_endpoint else local_address.default(ip_family.of(cluster.service_ip))
    endpoint = config.Local("", address).endpoint(cluster)
    name = options.client_name
    server = f"https://{endpoint}"
    directory = Path(cluster.certificates_dir)
    if options.token:
        ca = pki.pem(pki.load_certificate(directory / "ca.crt"))
        document = kubeconfigs.with_token(server, cluster.cluster_name, name, ca, options.token)
    else:
        authority = pki.load_authority(directory, "ca")
        (key,) = pki.new_keys(1, cluster.key_algorithm)
        leaf = pki.Leaf("", "ca", name, tuple(options.org), client=True)
        certificate = pki.sign(
            leaf, key, authority, command_line.now(), datetime.timedelta(seconds=options.validity_period)
        )
        document = kubeconfigs.with_certificate(
            server, cluster.cluster_name, name, pki.pem(authority.certificate), pki.pem(certificate), pki.key_pem(key)
        )
    say(go_yaml.dump(document).rstrip())


def _generate_csr_flags(flag_set: FlagSet) -> None:
    flag_set.string("cert-dir", config.PKI_DIR, "The directory that receives the keys and the signing requests.")
    command_line.config_flag(flag_set)
    flag_set.string(
        "kubeconfig-dir",
        config.KUBERNETES_DIR,
        "The directory that receives admin.conf and the components' kubeconfigs.",
    )


def generate_csr(options: Options) -> None:
    import dataclasses
    import socket

    from kubette.component_base import version
    from kubette.kubeadm.certificates import signing_requests
    from kubette.kubeadm.host import local_address
    from kubette.kubeadm.phases.context import Context

    loaded = config_commands.load(options.config) if options.config else None
    cluster = loaded.cluster(command_line.own_release()) if loaded else Cluster(version.git_version())
    if not loaded or "cert-dir" in options.changed:
        cluster = dataclasses.replace(cluster, certificates_dir=options.cert_dir)
    init = (loaded.by_kind.get("InitConfiguration") if loaded else None) or {}
    name = get_in(init, "nodeRegistration", "name") or socket.gethostname().lower()
    address = get_in(init, "localAPIEndpoint", "advertiseAddress") or local_address.default()
    signing_requests.generate(Context(cluster, config.Local(name, address), say), Path(options.kubeconfig_dir))


def certificate_key(options: Options) -> None:
    from kubette.kubeadm.certificates import shared_certs

    say(shared_certs.new_key())


CERTS = Command(
    "certs",
    "See when the control plane's certificates expire, and renew them",
    commands=(
        command("certificate-key", "Print a random key for --certificate-key", certificate_key),
        command(
            "check-expiration",
            "Show how long each certificate on this node remains valid",
            check_expiration,
            _check_expiration_flags,
        ),
        command(
            "generate-csr",
            "Write keys and signing requests, for a CA whose key you keep elsewhere",
            generate_csr,
            _generate_csr_flags,
        ),
        command(
            "renew",
            "Sign this node's certificates again; restart the control plane's pods afterwards",
            commands=_renew_commands,
        ),
    ),
)
_USER = command(
    "user",
    "Print a kubeconfig for a new user, who still needs a role binding",
    kubeconfig_user,
    _kubeconfig_user_flags,
    required=("client-name",),
)
KUBECONFIG = Command("kubeconfig", "Make kubeconfigs for more users", commands=(_USER,))
