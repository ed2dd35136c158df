"""`kubeadm upgrade plan|apply|diff|node`."""

import contextlib
import difflib
import textwrap
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.api import releases
from kubette.api.releases import Release
from kubette.component_base import logs, version
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.kubeadm import release_words
from kubette.kubeadm.cli import command_line, release_commands
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.cli.phase_commands import Workflow, with_phases
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.upgrade import upgrade_policy, upgrade_report
from kubette.kubeadm.upgrade.upgrade_policy import Allowed
from kubette.stdx.mappings import get_in

if TYPE_CHECKING:
    from kubette.client.rest import Client
    from kubette.kubeadm.phases.context import Context
    from kubette.kubeadm.phases.upgrade import Upgrade

log = logs.logger(__name__)


def _common_flags(flag_set: FlagSet) -> None:
    command_line.admin_flags(flag_set)
    flag_set.strings("ignore-preflight-errors", (), command_line.IGNORED)


def _policy_flags(flag_set: FlagSet) -> None:
    flag_set.bool(
        "allow-experimental-upgrades",
        False,
        "Also accept alpha and beta releases and release candidates as the target.",
    )
    flag_set.bool("allow-release-candidate-upgrades", False, "Also accept a release candidate as the target.")
    flag_set.bool(
        "print-config",
        False,
        "First print the cluster's configuration, so that you can check what the upgrade starts from.",
    )


def _work_flags(flag_set: FlagSet) -> None:
    flag_set.string(
        "patches",
        "",
        "A directory of patches for the static pods and the kubelet's configuration, with names such as "
        "etcd+merge.yaml. Pass it again at each upgrade.",
    )
    flag_set.bool(
        "certificate-renewal",
        True,
        "Also renew the certificates of each upgraded component. Turn it off if you manage them yourself.",
    )
    command_line.dry_run_flag(flag_set)
    flag_set.bool(
        "etcd-upgrade", True, "Include the etcd that kubeadm runs on this node. Turn it off to keep etcd's release."
    )
    command_line.skip_phases_flag(flag_set)


# The flags that may be combined with --config, and the configuration fields that correspond to flags.
_BESIDE_CONFIG = {"config", "kubeconfig", "ignore-preflight-errors", "dry-run", "skip-phases", "yes"}
_FIELDS = {
    "allowExperimentalUpgrades": "allow_experimental_upgrades",
    "allowRCUpgrades": "allow_release_candidate_upgrades",
    "certificateRenewal": "certificate_renewal",
    "contextLines": "context_lines",
    "dryRun": "dry_run",
    "etcdUpgrade": "etcd_upgrade",
    "forceUpgrade": "force",
    "imagePullPolicy": "image_pull_policy",
    "imagePullSerial": "image_pull_serial",
    "printConfig": "print_config",
}


def _configure(options: Options, part: str) -> None:
    """Copy this command's section and the timeouts from --config into the options. Raises ConfigError."""
    from kubette.kubeadm.configuration import timeouts

    options.timeouts = timeouts.seconds()
    options.image_pull_policy = "IfNotPresent"
    options.image_pull_serial = True
    from kubette.kubeadm.cli import config as config_commands

    try:
        loaded = config_commands.load_beside(options, _BESIDE_CONFIG, "UpgradeConfiguration")
    except ConfigError as error:
        if part != "plan" or str(error).startswith("can not mix"):
            raise
        raise ConfigError(f"[upgrade/upgrade config] FATAL: {error}") from error
    if loaded is None:
        return
    document = loaded.by_kind["UpgradeConfiguration"]
    options.timeouts = timeouts.seconds(document.get("timeouts"))
    wanted = document.get(part) or {}
    for name, destination in _FIELDS.items():
        if wanted.get(name) is not None and destination.replace("_", "-") not in options.changed:
            setattr(options, destination, wanted[name])
    for name, destination in (("ignorePreflightErrors", "ignore_preflight_errors"), ("skipPhases", "skip_phases")):
        if wanted.get(name):
            setattr(options, destination, [*getattr(options, destination, ()), *wanted[name]])
    if get_in(wanted, "patches", "directory"):
        options.patches = wanted["patches"]["directory"]
    if wanted.get("kubernetesVersion") and not options.args:
        options.args = [wanted["kubernetesVersion"]]


def _allowed(options: Options) -> Allowed:
    return Allowed(options.allow_experimental_upgrades, options.allow_release_candidate_upgrades)


def _ignored(options: Options) -> frozenset[str]:
    return command_line.ignored_checks(options.ignore_preflight_errors, ())


def _version(text: str) -> Release:
    from kubette.kubeadm.configuration import cluster_config

    return cluster_config.release_named(text)


def _plan_flags(flag_set: FlagSet) -> None:
    _common_flags(flag_set)
    _policy_flags(flag_set)
    command_line.config_flag(flag_set)
    flag_set.bool(
        "etcd-upgrade", True, "Include the etcd that kubeadm runs on this node. Turn it off to keep etcd's release."
    )
    command_line.output_flag(flag_set)


def plan(options: Options) -> None:
    command_line.check_output(options)
    _configure(options, "plan")
    command_line.run(_plan(_version(options.args[0]) if options.args else None, options))


async def _plan(wanted: Release | None, options: Options) -> None:
    from kubette.kubeadm.phases import preflight, upgrade
    from kubette.kubeadm.upgrade import cluster_state

    # A program that reads the plan gets the plan and nothing else.
    tell = say if options.output == "text" else lambda _: None
    async with _connect(Path(options.kubeconfig)) as client:
        tell("[preflight] Running pre-flight checks.")
        preflight.judge(preflight.root(), _ignored(options))
        cluster = await _fetch(client, options, "upgrade/config", _fatal("upgrade/init config"), tell)
        await upgrade.check_cluster(client, cluster, _ignored(options), tell, is_phase=False)
        _print_config(cluster, options)
        state = upgrade_policy.as_planned(await cluster_state.read(client), cluster.migrated_dns_tag)
        if not options.etcd_upgrade:
            state.components.pop("etcd", None)
        target, newest = upgrade_policy.stable(state.kubeadm)
        tell("[upgrade] Fetching available versions to upgrade to")
        if warning := upgrade_policy.mixed_servers(state):
            log.line("W", warning)
        tell(f"[upgrade/versions] Cluster version: {str(state.cluster)[1:]}")
        tell(f"[upgrade/versions] kubeadm version: {state.kubeadm}")
        if wanted is None and target != newest:
            log.line(
                "I", f"remote version is much newer: {newest}; falling back to: stable-{target.line.removeprefix('v')}"
            )
        target = wanted or target
        tell(f"[upgrade/versions] Target version: {target}")
        # A version that the user names is trusted without a lookup, which a machine without a network depends on.
        in_series = wanted or releases.latest(state.cluster.line)
        if target >= state.cluster:
            tell(f"[upgrade/versions] Latest version in the {state.cluster.line} series: {in_series}")
        for skew in upgrade_policy.skews(state):
            tell(f"[upgrade/versions] WARNING: {skew}")
        tell("")
        upgrades = upgrade_policy.possible(state, target, in_series, _allowed(options))
        if not upgrades:
            log.line("I", "[upgrade/plan] Awesome, you're up-to-date! Enjoy!", 1)
            return
        configs = await cluster_state.config_versions(client)
        command_line.print_as(
            options,
            upgrade_report.render(state, upgrades, configs),
            lambda: command_line.output("UpgradePlan", **upgrade_report.document(state, upgrades, configs)),
        )


def apply(options: Options) -> None:
    from kubette.kubeadm.phases import upgrade, workflow

    _configure(options, "apply")
    _apply(options, lambda run: workflow.run(upgrade.APPLY, run, options.skip_phases))
    if options.dry_run:
        say("[upgrade/successful] Finished dryrunning successfully!")
    else:
        say(release_words.success(version.major_minor()[1], str(_version(options.args[0]))))


def apply_phase(phase: Sequence[str], options: Options) -> None:
    from kubette.kubeadm.phases import upgrade, workflow

    _configure(options, "apply")
    _apply(options, lambda run: workflow.run_one(upgrade.APPLY, phase, run))


def _apply_flags(flag_set: FlagSet) -> None:
    _common_flags(flag_set)
    _policy_flags(flag_set)
    command_line.config_flag(flag_set)
    _work_flags(flag_set)
    flag_set.bool("yes", False, "Do not ask whether you are sure. Scripts need this.", shorthand="y")
    flag_set.bool(
        "force",
        False,
        "Go on despite the version errors that can be bypassed, and do not ask first.",
        shorthand="f",
    )


def _apply(options: Options, work: "Callable[[Upgrade], Awaitable[None]]") -> None:
    from kubette.kubeadm.phases import preflight, upgrade

    text = options.args[0] if options.args else ""
    if not text:
        raise FlagError("missing one or more required arguments. Required arguments: [version]")
    wanted = str(_version(text))
    minor = version.major_minor()[1]
    chosen = upgrade.Options(
        _allowed(options), options.force, options.certificate_renewal, options.etcd_upgrade, _ignored(options)
    )

    async def run() -> None:
        words = release_words.of(minor)
        if not words.phased:
            say("[preflight] Running pre-flight checks.")
        preflight.judge(preflight.root(), chosen.ignored)
        async with _connect(Path(options.kubeconfig), options.dry_run) as client:
            cluster = await _fetch(client, options, words.config_prefix, _fatal("upgrade"))
            _print_config(cluster, options)
            context = await upgrade.context_of(
                client, replace(cluster, kubernetes_version=wanted), say, _api_timeout_s(options)
            )
            _equip(context, options)
            asks = not (options.yes or options.force or options.dry_run)
            confirm = (lambda: command_line.confirm("upgrade")) if asks else lambda: None
            await work(upgrade.Upgrade(client, context, releases.parse(version.git_version()), chosen, words, confirm))

    command_line.run(run())


def _equip(context: "Context", options: Options) -> None:
    from kubette.kubeadm.configuration import patches

    context.dry_run = options.dry_run
    context.timeouts = options.timeouts
    context.local = replace(
        context.local, image_pull_policy=options.image_pull_policy, image_pull_serial=options.image_pull_serial
    )
    context.patches = patches.load(options.patches, say)


def _print_config(cluster: Cluster, options: Options) -> None:
    if options.print_config:
        from kubette.kubeadm.configuration import cluster_config

        say(
            "[upgrade/config] Configuration used:\n"
            + textwrap.indent(cluster_config.stored(cluster, options.timeouts).rstrip("\n"), "\t")
        )


def _connect(path: Path, is_dry: bool = False) -> "Client":
    from kubette.client.kubeconfig import KubeconfigError
    from kubette.kubeadm import cluster_api

    try:
        return cluster_api.connect(path, say if is_dry else None, may_use_proxy=True)
    except KubeconfigError as error:
        raise ConfigError(f'couldn\'t create a Kubernetes client from file "{path}": {error}') from error


def _api_timeout_s(options: Options) -> float:
    return options.timeouts["kubernetesAPICall"]


async def _fetch(
    client: "Client", options: Options, prefix: str, failure: str, tell: Callable[[str], None] = say
) -> Cluster:
    """Fetch the cluster's configuration and this machine's Node. Raises a ConfigError that begins with `failure`."""
    from kubette.client.transport import TransportError
    from kubette.kubeadm import cluster_api
    from kubette.kubeadm.configuration import cluster_config
    from kubette.kubeadm.phases import upgrade

    with contextlib.suppress(TransportError):  # The next request fails in the same way, with upstream's message.
        await cluster_api.reachable(client)
    try:
        cluster = await cluster_config.fetch(client, prefix, tell)
        await upgrade.check_setup(client, cluster, _api_timeout_s(options))
    except ConfigError as error:
        raise ConfigError(f"{failure}: {error}") from error
    return cluster


def _fatal(part: str) -> str:
    return f"[{part if release_words.of(version.major_minor()[1]).phased else 'upgrade/config'}] FATAL"


def node(options: Options) -> None:
    from kubette.kubeadm.phases import upgrade, workflow

    _configure(options, "node")
    for name in options.skip_phases:
        if not release_commands.has(f"upgrade node phase {name.partition('/')[0]}", version.minor()):
            raise ConfigError(f"invalid phase name: {name}")
    _node(options, lambda run: workflow.run(upgrade.NODE, run, options.skip_phases))
    if options.dry_run:
        say("[upgrade/successful] Finished dryrunning successfully!")
    elif not release_words.of(version.major_minor()[1]).phased:
        say("[upgrade] The configuration for this node was successfully updated!")
        say("[upgrade] Now you should go ahead and upgrade the kubelet package using your package manager.")


def node_phase(phase: Sequence[str], options: Options) -> None:
    from kubette.kubeadm.phases import upgrade, workflow

    _configure(options, "node")
    _node(options, lambda run: workflow.run_one(upgrade.NODE, phase, run))


def _node_flags(flag_set: FlagSet) -> None:
    flag_set.string("kubeconfig", "", "The kubeconfig with which kubeadm reaches the API server.")
    flag_set.strings("ignore-preflight-errors", (), command_line.IGNORED)
    command_line.config_flag(flag_set)
    _work_flags(flag_set)


def _node_config_flags(flag_set: FlagSet) -> None:
    flag_set.string("kubelet-version", "", "The release that this node's kubelet is going to run.")
    _node_flags(flag_set)


def node_config(options: Options) -> None:
    """Upgrade only the kubelet's configuration, as this command did before v1.15."""
    from kubette.kubeadm.phases import upgrade, workflow

    _configure(options, "node")
    _node(
        options,
        lambda run: workflow.run_one(upgrade.NODE, ["kubelet-config"], run),
        str(_version(options.kubelet_version)),
    )
    say("[upgrade] The configuration for this node was successfully updated!")
    say("[upgrade] Now you should go ahead and upgrade the kubelet package using your package manager.")


def _node(options: Options, work: "Callable[[Upgrade], Awaitable[None]]", kubelet_version: str = "") -> None:
    """Run `work` as an upgrade of this node. Raises ConfigError if the machine has joined no cluster."""
    from kubette.kubeadm.configuration import config
    from kubette.kubeadm.phases import preflight, upgrade

    default = f"{config.KUBERNETES_DIR}/{'admin.conf' if upgrade.is_control_plane() else 'kubelet.conf'}"
    kubeconfig = Path(options.kubeconfig or default)
    chosen = upgrade.Options(
        renew=options.certificate_renewal, with_etcd=options.etcd_upgrade, ignored=_ignored(options)
    )

    async def run() -> None:
        preflight.judge(preflight.root(), chosen.ignored)
        async with _connect(kubeconfig, options.dry_run) as client:
            cluster = await _fetch(client, options, "upgrade", "unable to fetch the kubeadm-config ConfigMap")
            if kubelet_version:
                cluster = replace(cluster, kubernetes_version=kubelet_version)
            context = await upgrade.context_of(client, cluster, say, _api_timeout_s(options))
            _equip(context, options)
            own = releases.parse(version.git_version())
            await work(upgrade.Upgrade(client, context, own, chosen, release_words.of(own.minor), instance=True))

    command_line.run(run())


def _diff_flags(flag_set: FlagSet) -> None:
    command_line.admin_flags(flag_set)
    command_line.config_flag(flag_set)
    text = "Show this many unchanged lines around each change. As upstream, none are shown unless you set this."
    flag_set.int("context-lines", 3, text, shorthand="c")


def diff(options: Options) -> None:
    if "context-lines" not in options.changed:
        options.context_lines = 0  # Upstream's help names the flag's default, but that of the configuration wins.
    _configure(options, "diff")
    command_line.run(_diff(options))


async def _diff(options: Options) -> None:
    from kubette.kubeadm.configuration import cluster_config
    from kubette.kubeadm.control_plane import images, static_pods
    from kubette.kubeadm.phases import upgrade
    from kubette.stdx import go_yaml

    async with _connect(Path(options.kubeconfig)) as client:
        cluster = await cluster_config.fetch(client, "upgrade/diff", say)
        wanted = _version(options.args[0] if options.args else cluster.kubernetes_version)
        context = await upgrade.context_of(
            client, replace(cluster, kubernetes_version=str(wanted)), say, _api_timeout_s(options)
        )
    for component in images.CONTROL_PLANE:
        static_pods.check_exists(component)
    for component in static_pods.previewed(context, True, lambda reason: log.line("W", f"[diff] {reason}")):
        path = static_pods.manifest_path(component)
        old = path.read_text().splitlines()
        new = go_yaml.dump(static_pods.wanted(context, component)).splitlines()
        for line in difflib.unified_diff(old, new, str(path), "new manifest", n=options.context_lines, lineterm=""):
            say(line)


_APPLY = with_phases(
    command(
        "apply [version]",
        "Upgrade the first control plane node, and the settings that all nodes share",
        apply,
        _apply_flags,
        args_max=1,
    ),
    Workflow("upgrade apply", "Run one step of 'upgrade apply' alone", apply_phase, _apply_flags),
)
_NODE_CONFIG = command(
    "config",
    "Rewrite this kubelet's config.yaml from the settings stored in the cluster",
    node_config,
    _node_config_flags,
    required=("kubelet-version",),
)
_NODE = with_phases(
    command(
        "node",
        "Upgrade a worker or a further control plane node, after 'upgrade apply' on the first",
        node,
        _node_flags,
        commands=(_NODE_CONFIG,),
    ),
    Workflow("upgrade node", "Run one step of 'upgrade node' alone", node_phase, _node_flags),
)
_DIFF = command(
    "diff [version]",
    "Preview how an upgrade would change the files in /etc/kubernetes/manifests",
    diff,
    _diff_flags,
    args_max=1,
)
_PLAN = command(
    "plan [version]",
    "Show the releases that you can upgrade to and what would change; run this first",
    plan,
    _plan_flags,
    args_max=1,
)
UPGRADE = Command(
    "upgrade", "Move a cluster to a later release, one node at a time", commands=(_APPLY, _DIFF, _NODE, _PLAN)
)
