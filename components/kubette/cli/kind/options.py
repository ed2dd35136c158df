"""The flags of kind's commands."""

import os
from pathlib import Path

from kubette.cli import path_flag
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import Options
from kubette.stdx.terminal import print_err

DEFAULT_NAME = "kind"
NAME_VARIABLE = "KIND_CLUSTER_NAME"


def say(*lines: str) -> None:
    """Print a message that is not a result. `--quiet` discards it."""
    print_err(*lines)


class Global(Options):
    quiet: bool = option.boolean(False, "print nothing to standard error", "q")
    verbosity: int = option.integer(0, "above 0, print a stack trace with an error", "v")


class Root(Global):
    version: bool = option.boolean(False, "print the release of kind that this command imitates")


class Named(Global):
    name: str = option.string("", f"the cluster's name (default ${NAME_VARIABLE}, or {DEFAULT_NAME})", "n")

    def chosen_name(self) -> str:
        """Return the name from the flag or the environment, or an empty string."""
        return self.name if "name" in self.changed else os.environ.get(NAME_VARIABLE, "")

    def cluster_name(self) -> str:
        return self.chosen_name() or DEFAULT_NAME


class WithKubeconfig(Global):
    kubeconfig: str = path_flag.declare("", "the kubeconfig to change, instead of $KUBECONFIG or ~/.kube/config")

    def kubeconfig_paths(self) -> list[Path]:
        """Return the files that may hold a cluster's context."""
        if self.kubeconfig:
            return [Path(self.kubeconfig)]
        named = os.environ.get("KUBECONFIG", "").split(os.pathsep)
        return [Path(path) for path in named if path] or [Path.home() / ".kube" / "config"]

    def kubeconfig_path(self) -> Path:
        """Return the file that gets a new context."""
        paths = self.kubeconfig_paths()
        return next((path for path in paths if path.exists()), paths[-1])


class Create(Named, WithKubeconfig):
    config: str = option.string("", "a kind config file, or - for standard input")
    image: str = option.string("", "a node image; its tag selects the Kubernetes release")
    retain: bool = option.boolean(False, "keep a cluster that failed to start, for inspection")
    wait: float = option.duration(0.0, "not needed: the command always waits until all nodes are Ready")


class Delete(Named, WithKubeconfig):
    pass


class DeleteMany(WithKubeconfig):
    all: bool = option.boolean(False, "delete every cluster that this command created", "A")


class GetNodes(Named):
    all_clusters: bool = option.boolean(False, "list the nodes of all clusters", "A")


class GetKubeconfig(Named):
    internal: bool = option.boolean(False, "use the address at which nodes and pods reach the API")


class ExportKubeconfig(GetKubeconfig, WithKubeconfig):
    pass


class Load(Named):
    nodes: list[str] = option.strings((), "the nodes that get the images, separated by commas (default all)")
