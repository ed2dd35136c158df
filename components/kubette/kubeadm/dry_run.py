"""Prints what `--dry-run` would write to the API and to files (upstream: app/util/dryrun and apiclient/dryrun.go)."""

import os
import tempfile
import textwrap
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, cast

from kubette.apimachinery.objects import Kind, Object
from kubette.client.kubeconfig import ClientConfig
from kubette.client.resources import Resource
from kubette.client.rest import Client, PatchType
from kubette.component_base import logs
from kubette.kubeadm.configuration import config
from kubette.stdx import go_yaml

Say = Callable[[str], None]
log = logs.logger(__name__)


class DryRunClient(Client):
    """A client that only prints its writes. With `offline` there is no cluster yet, so `get` invents its object."""

    def __init__(self, config: ClientConfig, say: Say, offline: bool) -> None:
        super().__init__(config, user_agent="kubeadm", field_manager="kubeadm")
        self._say = say
        self._offline = offline

    async def get(
        self, resource: Resource[Kind], namespace: str, name: str, subresource: str = "", **params: str
    ) -> Kind:
        if self._offline:
            metadata = {"name": name, "resourceVersion": "0"}
            return cast(
                Kind, {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": {}}
            )
        return await super().get(resource, namespace, name, subresource, **params)

    async def create(
        self,
        resource: Resource[Kind],
        namespace: str,
        body: Kind,
        *,
        name: str = "",
        subresource: str = "",
        **params: str,
    ) -> Kind:
        self._told("CREATE", resource, body)
        return cast(Kind, {**body, "metadata": {"uid": "", "resourceVersion": "0", **body["metadata"]}})

    async def update(self, resource: Resource[Kind], body: Kind, subresource: str = "", **params: str) -> Kind:
        self._told("UPDATE", resource, body)
        return body

    async def patch(
        self,
        resource: Resource[Kind],
        namespace: str,
        name: str,
        patch: object,
        type: PatchType = PatchType.MERGE,
        subresource: str = "",
        **params: str,
    ) -> Kind:
        self._told("PATCH", resource, patch, name, namespace, "patch")
        return cast(Kind, {"metadata": {"name": name}})

    async def delete(self, resource: Resource, namespace: str, name: str, **options: Any) -> Object:
        self._told("DELETE", resource, None, name, namespace)
        return {}

    def _told(
        self, action: str, resource: Resource, body: object, name: str = "", namespace: str = "", what: str = "object"
    ) -> None:
        self._say(
            f'[dryrun] Would perform action {action} on resource "{resource.resource}" in API group '
            f'"{resource.group or "core"}/{resource.version}"'
        )
        if name:
            self._say(f'[dryrun] Resource name "{name}"' + (f', namespace "{namespace}"' if namespace else ""))
        if resource.kind == "Secret" and isinstance(body, dict) and "data" in body:
            body = {**body, "data": dict.fromkeys(body["data"], "(not shown)")}
        if body is not None:
            self._say(f"[dryrun] Attached {what}:\n{_indented(go_yaml.dump(body))}")


def show_files(files: Iterable[tuple[Path, str]], say: Say) -> None:
    """Print the path and the content of each file that would be written."""
    for path, content in files:
        say(f'[dryrun] Would write file "{path}" with content:\n{_indented(content)}')


def new_directory(command: str) -> Path:
    """Return the directory for a dry run's files: the one that the environment names, or else a new one."""
    variable = f"KUBEADM_{command.upper()}_DRYRUN_DIR"
    if chosen := os.environ.get(variable):
        return Path(chosen)
    parent = Path(config.KUBERNETES_DIR) / "tmp"
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    made = Path(tempfile.mkdtemp(prefix=f"kubeadm-{command}-dryrun", dir=parent))
    log.line("W", f"Using dry-run directory {made}. To override it, set the environment variable {variable}")
    return made


# Maps each file to its directory in a real run.
_SHOWN = {
    **{
        f"{name}.yaml": config.MANIFESTS_DIR
        for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")
    },
    "config.yaml": config.KUBELET_DIR,
    "instance-config.yaml": config.KUBELET_DIR,
    "kubeadm-flags.env": config.KUBELET_DIR,
}


def show_directory(directory: Path, say: Say) -> None:
    """Print the files that a dry run has written, apart from the secret ones."""
    say(f'[dryrun] Wrote certificates, kubeconfig files and control plane manifests to the "{directory}" directory')
    say("[dryrun] The certificates or kubeconfig files would not be printed due to their sensitive nature")
    say(f'[dryrun] Please examine the "{directory}" directory for details about what would be written')
    files = [
        (Path(place) / name, (directory / name).read_text())
        for name, place in _SHOWN.items()
        if (directory / name).exists()
    ]
    show_files(files, say)


def _indented(text: str) -> str:
    return textwrap.indent(text.rstrip("\n"), "\t")
