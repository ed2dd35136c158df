"""`kubeadm reset`."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kubette.component_base import logs, version
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm import release_words
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli import config as config_commands
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.cli.phase_commands import Workflow, with_phases
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster

if TYPE_CHECKING:
    from kubette.kubeadm.phases.reset import Reset

_BESIDE_CONFIG = {"config", "dry-run", "force", "ignore-preflight-errors", "kubeconfig", "skip-phases"}

log = logs.logger(__name__)


def reset(options: Options) -> None:
    from kubette.kubeadm.phases import reset as phases
    from kubette.kubeadm.phases import workflow

    run = _run(options)
    command_line.run(workflow.run(phases.PHASES, run, options.skip_phases))
    say(release_words.by_hand(version.major_minor()[1]))


def reset_phase(phase: Sequence[str], options: Options) -> None:
    from kubette.kubeadm.phases import reset as phases
    from kubette.kubeadm.phases import workflow

    command_line.run(workflow.run_one(phases.PHASES, phase, _run(options)))


def _flags(flag_set: FlagSet) -> None:
    command_line.admin_flags(flag_set)
    flag_set.string("cert-dir", config.PKI_DIR, "The directory whose certificates and keys are deleted.")
    flag_set.bool(
        "cleanup-tmp-dir", False, f"Also empty {config.KUBERNETES_DIR}/tmp, where upgrades leave their backups."
    )
    command_line.config_flag(flag_set)
    flag_set.string("cri-socket", "", command_line.CRI_SOCKET)
    command_line.dry_run_flag(flag_set)
    flag_set.bool("force", False, "Do not ask whether you are sure. Scripts need this.", shorthand="f")
    flag_set.strings("ignore-preflight-errors", (), command_line.IGNORED)
    command_line.skip_phases_flag(flag_set)


def _run(options: Options) -> "Reset":
    from kubette.kubeadm.phases.reset import Reset

    loaded = config_commands.load_beside(options, _BESIDE_CONFIG, "ResetConfiguration")
    document: dict[str, Any] = loaded.by_kind["ResetConfiguration"] if loaded else {}
    ignored = command_line.ignored_checks(options.ignore_preflight_errors, document.get("ignorePreflightErrors"))
    options.skip_phases = options.skip_phases or document.get("skipPhases") or []
    dry_run = options.dry_run or bool(document.get("dryRun"))
    cluster = _cluster(Path(options.kubeconfig))
    # Upstream fills in the default before it looks at the cluster's certificatesDir, so it never empties that one.
    directory = document.get("certificatesDir") or options.cert_dir
    return Reset(
        say,
        (lambda: None) if options.force or document.get("force") or dry_run else _confirm,
        dry_run,
        directory,
        options.cri_socket or document.get("criSocket") or command_line.default_socket(options),
        options.cleanup_tmp_dir or bool(document.get("cleanupTmpDir")),
        ignored,
        Path(options.kubeconfig),
        tuple(document.get("unmountFlags") or ()),
        cluster,
    )


def _cluster(kubeconfig: Path) -> Cluster | None:
    """Return the cluster's configuration, if this is a control plane and the API server responds."""
    if not kubeconfig.exists():
        return None
    from kubette.kubeadm import cluster_api
    from kubette.kubeadm.configuration import cluster_config

    async def fetch() -> Cluster:
        async with cluster_api.connect(kubeconfig, may_use_proxy=True) as client:
            return await cluster_config.fetch(client, "reset", say)

    try:
        return command_line.run(fetch())
    except cluster_config.UNREADABLE as error:
        log.line("W", f"[reset] Unable to fetch the kubeadm-config ConfigMap from cluster: {error}")
        return None


def _confirm() -> None:
    log.line("W", "[reset] WARNING: Changes made to this host by 'kubeadm init' or 'kubeadm join' will be reverted.")
    command_line.confirm("reset")


RESET = with_phases(
    command("reset", "Undo init or join on this machine, and delete its certificates and etcd data", reset, _flags),
    Workflow("reset", "Run one step of reset alone", reset_phase, _flags),
)
