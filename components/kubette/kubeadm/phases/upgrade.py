"""The phases of `kubeadm upgrade apply` and `kubeadm upgrade node` (upstream: cmd/phases/upgrade)."""

import contextlib
import shutil
import socket
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubette.api import changes, releases
from kubette.api.releases import Release
from kubette.apimachinery import meta
from kubette.apimachinery.status import ApiError
from kubette.client import kubeconfig, resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs, version
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.installation import foreign_program, replacement
from kubette.kubeadm import cluster_api, dry_run, release_words
from kubette.kubeadm.configuration import cluster_config, config, feature_gates, kubelet_config, timeouts
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.kubeadm.control_plane import cri_annotation, etcd_members, manifests, static_pods
from kubette.kubeadm.host import container_runtime
from kubette.kubeadm.phases import kubelet_start, preflight, upgrade_addons, upload
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.kubeadm.phases.workflow import Phase
from kubette.kubeadm.upgrade import cluster_state, corefile_migration, upgrade_health, upgrade_policy
from kubette.kubeadm.upgrade.upgrade_policy import Allowed
from kubette.stdx import go_addresses, go_yaml, input_files, patience, system_errors
from kubette.stdx.clock import utc_now

# An upgrade no longer moves the runtime's socket from the kubelet's flags and the Node's annotation into a file.
_EXPECTS_INSTANCE_CONFIG = changes.Change(37)
_FLAGS_PREFIX = "KUBELET_KUBEADM_ARGS="
_PAUSE_S = 0.5

log = logs.logger(__name__)


@dataclass(frozen=True, slots=True)
class Options:
    """Holds the command-line options of an upgrade."""

    allowed: Allowed = field(default_factory=Allowed)
    force: bool = False
    renew: bool = True
    with_etcd: bool = True
    ignored: frozenset[str] = frozenset()


@dataclass(slots=True)
class Upgrade:
    """One run of an upgrade on this machine."""

    client: Client
    context: Context  # its cluster has the wanted version
    kubeadm: Release
    options: Options
    words: release_words.Words
    confirm: Callable[[], None] = lambda: None
    instance: bool = False  # In `upgrade node`, this machine follows the cluster's version.

    @property
    def say(self) -> Callable[[str], None]:
        return self.context.say

    @property
    def wanted(self) -> str:
        return self.context.cluster.kubernetes_version


def is_control_plane() -> bool:
    return static_pods.manifest_path("kube-apiserver").exists()


def _node_name() -> str:
    """Return the name in the certificate of kubelet.conf, or else the hostname."""
    try:
        found = kubeconfig.from_file(f"{config.KUBERNETES_DIR}/kubelet.conf")
        certificate = certificates.parse_pem(found.cert_data.encode() or input_files.read(Path(found.cert_file)))[0]
    except (kubeconfig.KubeconfigError, OSError, ValueError):
        return socket.gethostname().lower()
    return certificate.subject.common_name.removeprefix("system:node:") or socket.gethostname().lower()


def _cri_socket(kubeadm: Release) -> str:
    """Return the kubelet's CRI socket, which is in a file since v1.34 and was in a flag before."""
    directory = Path(config.KUBELET_DIR)
    own = directory / kubelet_start.INSTANCE
    if own.exists():
        return str(go_yaml.load(input_files.read(own))["containerRuntimeEndpoint"])
    if _EXPECTS_INSTANCE_CONFIG.is_in(kubeadm.minor):
        log.line("W", f'Node "{_node_name()}" lacks a kubelet instance config file "{own}"; attempting auto-detection')
        return _detected_socket()
    return (
        kubelet_config.without_flag(kubelet_start.read_flags(directory), kubelet_config.ENDPOINT)[1]
        or config.CRI_SOCKET
    )


def _detected_socket() -> str:
    try:
        return container_runtime.detect_socket()
    except ConfigError as error:
        lead = f'Auto-detection of CRI socket failed for node "{_node_name()}"'
        log.line("W", f'{lead}: {error}; falling back to default "{config.CRI_SOCKET}"')
        return config.CRI_SOCKET


async def _api_endpoint(client: Client, timeout_s: float) -> tuple[str, int]:
    """Return the API server's address and port, as its mirror Pod has them. Raises ConfigError."""
    name = _node_name()
    lead = f'failed to getAPIEndpoint: could not retrieve API endpoints for node "{name}" using pod annotations'
    async for _ in patience.Deadline(timeout_s).attempts(_PAUSE_S):
        with contextlib.suppress(*FAILURES):
            pods, _version = await client.list_all(
                resources.PODS,
                "kube-system",
                label_selector="component=kube-apiserver,tier=control-plane",
                field_selector=f"spec.nodeName={name}",
            )
            if len(pods) == 1 and (endpoint := meta.annotations(pods[0]).get(manifests.ENDPOINT_ANNOTATION)):
                break
    else:
        raise ConfigError(f"{lead}: context deadline exceeded")
    host, _colon, port = endpoint.rpartition(":")
    address = host.strip("[]")
    if not port.isdecimal() or go_addresses.sloppy_ip_or_none(address) is None:
        cause = f"invalid advertise address endpoint: {endpoint}"
        raise ConfigError(f'{lead}: could not parse API endpoint for node "{name}": {cause}')
    return address, int(port)


async def context_of(client: Client, cluster: Cluster, say: Callable[[str], None], timeout_s: float) -> Context:
    """Return a context that describes this machine as it is set up. Raises ConfigError or PhaseError."""
    address, port = await _api_endpoint(client, timeout_s) if is_control_plane() else ("", config.API_PORT)
    local = Local(_node_name(), address, port, _cri_socket(cluster.kubeadm))
    context = Context(cluster, local, say, control_plane=is_control_plane())
    context.kubelet_configuration = await cluster_config.fetch_component(client, cluster_config.KUBELET)
    return context


async def check_setup(client: Client, cluster: Cluster, timeout_s: float) -> None:
    """Raise ConfigError unless the cluster knows this machine: its Node, and its API server's mirror Pod."""
    name = _node_name()
    try:
        node = await client.get(resources.NODES, "", name)
    except ApiError as error:
        raise ConfigError(f"failed to get node registration: failed to get corresponding node: {error}") from error
    if cri_annotation.KEY not in meta.annotations(node):
        _check_socket_is_known(cluster, name)
    if is_control_plane():
        await _api_endpoint(client, timeout_s)


def _check_socket_is_known(cluster: Cluster, name: str) -> None:
    """Raise ConfigError if kubeadm needs the Node's annotation, which is lost when the Node is deleted."""
    if cri_annotation.IS_OPTIONAL.is_in(cluster.kubeadm.minor):
        return
    failure = f"failed to get node registration: node {name} doesn't have {cri_annotation.KEY} annotation"
    if not cluster.has_feature(feature_gates.LOCAL_SOCKET):
        raise ConfigError(failure)
    instance = Path(config.KUBELET_DIR) / kubelet_start.INSTANCE
    if not instance.exists():
        raise ConfigError(f"{failure}, or kubelet instance config {instance}")


async def _apply_preflight(upgrade: Upgrade, _: Sequence[str]) -> None:
    """Check that the upgrade is allowed, ask the user, and pull the images. Raises PhaseError or ConfigError."""
    say = upgrade.say
    options = upgrade.options
    cluster = upgrade.context.cluster
    if upgrade.words.phased:
        say("[upgrade/preflight] Running preflight checks")
    preflight.judge(preflight.root(), options.ignored)
    await preflight.run_upgrade(upgrade.context, options.ignored)
    if not upgrade.context.control_plane:
        raise PhaseError("preflight", "this machine runs no control plane; use 'kubeadm upgrade node' on it")
    _check_control_plane(upgrade)
    await check_cluster(
        upgrade.client,
        cluster,
        options.ignored,
        say,
        with_job=not upgrade.context.dry_run,
        is_phase=upgrade.words.phased,
    )
    if against := upgrade_policy.too_old(releases.parse(upgrade.wanted), upgrade.kubeadm):
        raise PhaseError("preflight", against, named=upgrade.words.phased)
    state = await cluster_state.read(upgrade.client)
    say(upgrade.words.chosen.format(upgrade.wanted))
    say(f"[upgrade/versions] Cluster version: {state.cluster}")
    say(f"[upgrade/versions] kubeadm version: {state.kubeadm}")
    found = upgrade_policy.objections(
        releases.parse(upgrade.wanted), state.cluster, state.kubeadm, state.kubelets, options.allowed
    )
    refusal = upgrade_policy.refusal(found, options.force)
    if refusal:
        raise PhaseError("preflight", f"{upgrade.words.refused} {refusal}", named=upgrade.words.phased)
    if found.skippable:
        prefix = "upgrade/preflight" if upgrade.words.phased else "upgrade/version"
        say(
            f"[{prefix}] Found {len(found.skippable)} potential version compatibility errors but skipping "
            f"since the --force flag is set: \n\n{upgrade_policy.bullets(found.skippable)}"
        )
    upgrade.confirm()
    await preflight.pull_images(upgrade.context, upgrade.words.pull_prefix, upgrade.options.ignored)


async def _node_preflight(upgrade: Upgrade, _: Sequence[str]) -> None:
    prefix = "upgrade/preflight" if upgrade.words.phased else "preflight"
    upgrade.say(f"[{prefix}] Running pre-flight checks")
    preflight.judge(preflight.root(), upgrade.options.ignored)
    await preflight.run_upgrade(upgrade.context, upgrade.options.ignored)
    if upgrade.context.control_plane:
        _check_control_plane(upgrade)
        await preflight.pull_images(upgrade.context, upgrade.words.pull_prefix, upgrade.options.ignored)
    else:
        upgrade.say(f"[{prefix}] Skipping prepull. Not a control plane node.")


def _check_control_plane(upgrade: Upgrade) -> None:
    """Make the checks that upstream lacks."""
    _check_not_replaced()
    if upgrade.options.with_etcd:
        preflight.judge(static_pods.etcd_data_check(upgrade.context), upgrade.options.ignored)


def _check_not_replaced() -> None:
    """Refuse to upgrade a foreign program. It ignores the image's tag, so the upgrade would only seem to succeed."""
    for component in foreign_program.CONTROL_PLANE:
        if program := replacement.find(component):
            raise PhaseError(
                "preflight", f"{component} is {program}, which a new image does not change; kubette swap replaces it"
            )


async def _check_coredns(client: Client, cluster: Cluster, ignored: frozenset[str], say: Callable[[str], None]) -> None:
    """Raise PhaseError if the Corefile cannot be taken to this kubeadm's CoreDNS."""
    corefile, tags = await cluster_state.corefile_and_tags(client)
    findings = corefile_migration.findings(corefile, tags, cluster.migrated_dns_tag, cluster.kubeadm)
    if any(text.startswith(corefile_migration.UNKNOWN_PLUGINS) for _, text in findings):
        say(f"[preflight] {corefile_migration.ADVICE}")
    preflight.judge(findings, ignored)


@contextlib.contextmanager
def _worded(is_phase: bool, lead: str = "") -> Iterator[None]:
    """Let a failed check name its phase only if the command has phases."""
    try:
        yield
    except PhaseError as error:
        raise PhaseError(error.phase, error.reason, error.findings, is_phase, lead) from error


async def check_cluster(
    client: Client,
    cluster: Cluster,
    ignored: frozenset[str],
    say: Callable[[str], None],
    with_job: bool = True,
    is_phase: bool = True,
) -> None:
    """Raise PhaseError if the cluster is in no state to be upgraded."""
    with _worded(is_phase):
        await _check_coredns(client, cluster, ignored, say)
    say("[upgrade] Running cluster health checks")
    findings = await cluster_state.unhealthy(client)
    minor = version.minor()
    if with_job:
        timeout_s = upgrade_health.timeout_s_of(minor)
        findings += await upgrade_health.create_job(client, version.git_version(), cluster.image_repository, timeout_s)
    with _worded(is_phase, "[upgrade/health] FATAL: "):
        preflight.judge(findings, ignored)
    for message in feature_gates.outdated(cluster.feature_gates, minor):
        say(f"[upgrade/{'preflight' if is_phase else 'config'}] {message}")


def _skip_on_worker(upgrade: Upgrade, phase: str) -> None:
    prefix = f"upgrade/{phase}" if upgrade.words.phased else "upgrade"
    upgrade.say(f"[{prefix}] Skipping phase. Not a control plane node.")


async def _control_plane(upgrade: Upgrade, _: Sequence[str]) -> None:
    say = upgrade.say
    context = upgrade.context
    if not context.control_plane:
        _skip_on_worker(upgrade, "control-plane")
        return
    if upgrade.instance:
        prefix = "upgrade/control-plane" if upgrade.words.phased else "upgrade"
        say(f'[{prefix}] Upgrading your Static Pod-hosted control plane instance to version "{upgrade.wanted}"...')
    if context.dry_run:
        say(f'[dryrun] Would upgrade your static Pod-hosted control plane to version "{upgrade.wanted}"')
        with_etcd = upgrade.options.with_etcd and static_pods.manifest_path("etcd").exists()
        for component in static_pods.previewed(context, with_etcd, lambda reason: say(f"[dryrun] {reason}")):
            body = go_yaml.dump(static_pods.wanted(context, component))
            dry_run.show_files([(static_pods.manifest_path(component), body)], say)
        return
    run = static_pods.Run(context, upgrade.client, renew=upgrade.options.renew, with_etcd=upgrade.options.with_etcd)
    run.check_etcd = lambda: etcd_members.check_health(context.pki, upgrade.client)
    if not upgrade.instance:
        say(f"{upgrade.words.upgrading.format(upgrade.wanted)} (timeout: {timeouts.text(run.timeout_s)})...")
    try:
        await static_pods.upgrade(run)
    except PhaseError as error:
        if upgrade.words.phased or upgrade.instance:
            raise PhaseError(error.phase, f"couldn't complete the static pod upgrade: {error.reason}") from error
        raise PhaseError(error.phase, f"[upgrade/apply] FATAL: {error.reason}", named=False) from error
    if upgrade.words.phased:
        say("[upgrade/control-plane] The control plane instance for this node was successfully upgraded!")
    elif upgrade.instance:
        say("[upgrade] The control plane instance for this node was successfully updated!")


async def _upload_config(upgrade: Upgrade, chosen: Sequence[str]) -> None:
    await upload.upload_config(upgrade.context, upgrade.client, chosen)


async def _kubeconfig(upgrade: Upgrade, _: Sequence[str]) -> None:
    context = upgrade.context
    if not context.control_plane:
        _skip_on_worker(upgrade, "kubeconfig")
        return
    if context.cluster.has_local_kubelets and not context.dry_run:
        await kubelet_start.move_to_its_server(context)
    if upgrade.words.phased:
        context.say("[upgrade/kubeconfig] The kubeconfig files for this node were successfully upgraded!")


async def _kubelet_config(upgrade: Upgrade, _: Sequence[str]) -> None:
    """Write this machine's config.yaml anew; the old one is kept."""
    context = upgrade.context
    path = Path(config.KUBELET_DIR) / "config.yaml"
    if context.dry_run:
        dry_run.show_files([(path, go_yaml.dump(context.machines_kubelet_document()))], context.say)
        return
    _back_up(path, "config", upgrade)
    if context.has_instance_config and not (path.parent / kubelet_start.INSTANCE).exists():
        _add_instance_config(context)
    kubelet_start.write_config(context)
    if context.has_instance_config and not _EXPECTS_INSTANCE_CONFIG.is_in(upgrade.kubeadm.minor):
        await cri_annotation.remove(upgrade.client, context.local.node_name)
    if upgrade.words.phased:
        context.say("[upgrade/kubelet-config] The kubelet configuration for this node was successfully upgraded!")


def _add_instance_config(context: Context) -> None:
    """Write instance-config.yaml. The releases that introduced it take the runtime's socket out of the flags."""
    if _EXPECTS_INSTANCE_CONFIG.is_in(context.cluster.kubeadm.minor):
        lead = f"The kubelet instance configuration file {context.kubelet_dir / kubelet_start.INSTANCE} was not found"
        log.line("W", f"{lead}. Creating a new one with defaults. Please verify its contents!")
        kubelet_start.write_instance(context)
        return
    flags = _checked_flags(context, "error reading kubeadm flags file")
    kubelet_start.write_instance(context)
    environment, moved = kubelet_config.without_flag(flags, kubelet_config.ENDPOINT)
    if moved:
        kubelet_start.write_flags(context, environment)


def _checked_flags(context: Context, lead: str) -> str:
    """Return kubeadm-flags.env. Raises a ConfigError that begins with `lead` unless it has kubeadm's form."""
    path = context.kubelet_dir / kubelet_start.FLAGS
    if not path.exists():
        raise ConfigError(f"{lead}: failed to read file: open {path}: no such file or directory")
    flags = kubelet_start.read_flags(context.kubelet_dir)
    if not flags.strip().startswith(_FLAGS_PREFIX):
        # The two spaces are upstream's.
        raise ConfigError(f'{lead}: the file "{path}" does not contain the  expected prefix "{_FLAGS_PREFIX}"')
    return flags


def _back_up(path: Path, kind: str, upgrade: Upgrade) -> None:
    """Keep a copy of one of the kubelet's files. Raises ConfigError."""
    stamp = utc_now().strftime("%Y-%m-%d-%H-%M-%S")
    backup = Path(config.KUBERNETES_DIR) / "tmp" / f"kubeadm-kubelet-{kind}-{stamp}"
    static_pods.make_private_directory(backup)
    if upgrade.words.phased:
        purpose = "config" if kind == "config" else f"{kind} file"
        hint = "To override it set the environment variable KUBEADM_UPGRADE_DRYRUN_DIR"  # That is for dry runs only.
        log.line("W", f"Using temporary directory {backup} for kubelet {purpose}. {hint}")
    upgrade.say(f"[upgrade] Backing up kubelet {kind} file to {backup / path.name}")
    try:
        shutil.copy2(path, backup / path.name)
    except OSError as error:
        cause = f"stat {path}: {system_errors.cause(error)}"
        raise ConfigError(f"error backing up the kubelet {kind} file: {cause}") from error


async def _bootstrap_token(upgrade: Upgrade, _: Sequence[str]) -> None:
    if upgrade.words.phased:
        upgrade.say("[upgrade/bootstrap-token] Configuring bootstrap token and cluster-info RBAC rules")
    await cluster_api.ensure_all(upgrade.client, upload.bootstrap_rules(upgrade.context))


async def _addon(upgrade: Upgrade, chosen: Sequence[str]) -> None:
    if upgrade.context.control_plane or upgrade.words.phased:
        await upgrade_addons.run(upgrade.context, upgrade.client, chosen)


async def _post_upgrade(upgrade: Upgrade, _: Sequence[str]) -> None:
    """Remove the files of a killed upgrade, and a flag that the next kubelet would refuse."""
    context = upgrade.context
    if context.dry_run:
        return
    static_pods.remove_leftovers()
    # Only this one release removes the flag. A worker that skips it must have the flag removed by hand.
    if upgrade.kubeadm.minor != kubelet_config.PAUSE_IMAGE_UNTIL_MINOR:
        return
    _back_up(context.kubelet_dir / kubelet_start.FLAGS, "env", upgrade)
    flags = _checked_flags(context, "error reading kubelet env file")
    environment, known = kubelet_config.without_flag(flags, kubelet_config.PAUSE_IMAGE)
    if known:
        kubelet_start.write_flags(context, environment)


_ADDON = Phase(
    "addon", "Update CoreDNS and kube-proxy, once all control plane nodes are upgraded", _addon, tuple(upload.ADDONS)
)
_KUBELET = Phase(
    "kubelet-config", "Rewrite this kubelet's config.yaml from the settings stored in the cluster", _kubelet_config
)
_KUBECONFIG = Phase("kubeconfig", "", _kubeconfig)
_POST = Phase("post-upgrade", "Remove leftover files, and a flag that the new kubelet would refuse", _post_upgrade)
_CONTROL_PLANE = Phase(
    "control-plane", "Replace the static pods one by one, and put the old ones back if one fails", _control_plane
)

APPLY: tuple[Phase[Upgrade], ...] = (
    Phase("preflight", "Check that the cluster is healthy and may move to this release", _apply_preflight),
    _CONTROL_PLANE,
    Phase(
        "upload-config",
        "Store the settings in the cluster, where later joins and upgrades read them",
        _upload_config,
        tuple(upload.CONFIG_MAPS),
    ),
    _KUBECONFIG,
    _KUBELET,
    Phase("bootstrap-token", "Update the permissions that joining nodes rely on", _bootstrap_token),
    _ADDON,
    _POST,
)
NODE: tuple[Phase[Upgrade], ...] = (
    Phase("preflight", "Check that this node can be upgraded", _node_preflight),
    replace(_CONTROL_PLANE, short="Replace the static pods of the control plane; a worker skips this"),
    _KUBECONFIG,
    _KUBELET,
    _ADDON,
    _POST,
)
