"""`kind create cluster`, `kind delete cluster[s]`, `kind get clusters` and `kind get nodes`."""

import contextlib
from pathlib import Path
from typing import Any

from kubette.cli.kind import in_trial, names, options
from kubette.cli.kind.options import say
from kubette.cluster import config_file, kind_config, lifecycle, status, surroundings
from kubette.cluster.config import ANY_PORT, ClusterConfig
from kubette.cluster.errors import ClusterError, CommandError
from kubette.cluster.operations import session
from kubette.cluster.progress import Progress
from kubette.component_base.cli.flags import FlagError
from kubette.machines import layout
from kubette.stdx import shell_quoting
from kubette.stdx.terminal import print_out


def create(given: options.Create) -> None:
    lifecycle.interrupt_on_signals()
    try:
        document = _document(given)
        with config_file.naming_look_alikes(given.config):
            context = _create(given, document)
    except ClusterError as error:
        raise CommandError(f"failed to create cluster: {error}") from error
    example = f"kubectl cluster-info --context {shell_quoting.quote(context)}"
    if given.kubeconfig:
        example += f" --kubeconfig {shell_quoting.quote(given.kubeconfig)}"
    say(f'Set kubectl context to "{context}"')
    say("You can now use your cluster with:", "", example)


def _create(given: options.Create, document: dict[str, Any]) -> str:
    """Create the cluster, and return the name of its context."""
    name = given.chosen_name() or str(document.get("name") or options.DEFAULT_NAME)
    if fork := names.trial_fork():
        context = names.context(name)
        in_trial.export(fork, context, given.kubeconfig_path(), in_trial.kubeconfig(fork, context))
        say("This is a trial of kubette explore. Its cluster is used as it is, whatever the config and the image are.")
        return context
    _settle(name)
    if name in names.clusters():
        raise CommandError(f'node(s) already exist for a cluster with the name "{name}"')
    own_name = names.own_name(name)
    progress = Progress()
    settings = {"api_port": ANY_PORT, **kind_config.settings(document, own_name, progress.warn)}
    settings |= {"name": own_name, "context": names.context(name)}
    if given.image:
        settings["kubernetes_version"] = kind_config.release_of(given.image)
    config = ClusterConfig.from_dict(settings)
    kubeconfig = str(given.kubeconfig_path().absolute())
    cluster = lifecycle.create(config, progress, retain=given.retain, kubeconfig=kubeconfig)
    for complaint in surroundings.complaints(status.read(layout.of(cluster.name))):
        progress.warn(complaint)
    return cluster.context


def _document(given: options.Create) -> dict[str, Any]:
    """Return the config file's content. Without a file, kind makes one control plane and no workers."""
    if not given.config:
        return {"apiVersion": kind_config.API_VERSION, "kind": "Cluster"}
    document = config_file.load(given.config)
    if document.get("apiVersion") != kind_config.API_VERSION:
        raise CommandError(f"unknown apiVersion: {document.get('apiVersion', '')}")
    if document.get("kind") != "Cluster":
        raise CommandError(f"unknown kind {document.get('kind', '')} for apiVersion: {kind_config.API_VERSION}")
    if given.image and isinstance(document.get("nodes"), list):
        # The flag replaces the file's images, so they need not be ones that kubette can use.
        for node in document["nodes"]:
            if isinstance(node, dict):
                node.pop("image", None)
    return document


def delete(given: options.Delete) -> None:
    name = given.cluster_name()
    say(f'Deleting cluster "{name}" ...')
    _delete(name, given.kubeconfig_paths())


def delete_many(given: options.DeleteMany) -> None:
    if not given.all and not given.args:
        raise FlagError("no cluster names provided")
    deleted = []
    failures = []
    for name in list(names.clusters()) if given.all else given.args:
        try:
            _delete(name, given.kubeconfig_paths())
            deleted.append(name)
        except CommandError as error:
            failures.append(str(error))
    say(f"Deleted clusters: {_quoted(deleted)}")
    if failures:  # kind only prints them, so a script would go on with the cluster in its way.
        raise CommandError("; ".join(failures))


def _delete(name: str, kubeconfigs: list[Path]) -> None:
    try:
        if fork := names.trial_fork():
            in_trial.forget(fork, names.context(name), kubeconfigs)
        elif cluster_dir := names.clusters().get(name):
            nodes = [machine.name for machine in cluster_dir.load().machines]
            lifecycle.delete(cluster_dir, kubeconfigs=kubeconfigs)
            say(f"Deleted nodes: {_quoted(nodes)}")
        else:
            _settle(name)
    except ClusterError as error:
        raise CommandError(f'failed to delete cluster "{name}": {error}') from error


def _settle(name: str) -> None:
    """Deal with an interrupted creation or deletion of the cluster, so that it either exists or does not."""
    try:
        cluster_dir = lifecycle.locate(names.own_name(name))
    except ClusterError:  # No cluster can have this name.
        return
    if name in names.clusters() or not cluster_dir.exists():  # Otherwise the cluster is not this command's.
        with contextlib.suppress(session.NoClusterError), session.locked(cluster_dir, Progress()) as current:
            current.recover_or_warn()


def _quoted(words: list[str]) -> str:
    """Format a list as Go's %q does."""
    return "[" + " ".join(f'"{word}"' for word in words) + "]"


def list_clusters(_: options.Global) -> None:
    _print_lines(sorted(names.clusters()), "No kind clusters found.")


def list_nodes(given: options.GetNodes) -> None:
    nodes = []
    for name, cluster_dir in names.clusters().items():
        if given.all_clusters or name == given.cluster_name():
            nodes += [machine.name for machine in cluster_dir.load().nodes]
    if given.all_clusters:
        _print_lines(nodes, "No kind nodes for any cluster.")
    else:
        _print_lines(nodes, f'No kind nodes found for cluster "{given.cluster_name()}".')


def _print_lines(lines: list[str], if_empty: str) -> None:
    if lines:
        print_out(*lines)
    else:
        say(if_empty)
