"""The part of `Cluster` that reads, writes and watches the objects of the API."""

from __future__ import annotations

import builtins
import contextlib
import functools
import importlib
import json
import os
import subprocess
import weakref
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, overload

from kubette.cluster.errors import ClusterError
from kubette.library.cluster_programs import ClusterPrograms
from kubette.machines import layout
from kubette.stdx.files import StrPath

if TYPE_CHECKING:
    from kubette.apimachinery.objects import Object
    from kubette.library.api import Api
    from kubette.library.events import Events
    from kubette.library.objects import Cascade, Condition

Manifest = StrPath | Mapping[str, Any]
_KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")


class ClusterObjects(ClusterPrograms):
    """Holds the clients of the API, which are made on first use and again after each boot."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        super().__init__(cluster_dir)
        self._watches: weakref.WeakSet[Events] = weakref.WeakSet()
        self._api_clients: list[Any] = []

    @property
    def is_running(self) -> bool:
        """Whether the cluster has been started and not stopped. Individual machines may still be off."""
        return self.cluster_dir.is_running()

    def apply(self, *manifests: Manifest) -> None:
        """Apply files, directories, YAML strings or dicts, in order, with `kubectl apply`.

        The custom resources that they define are served when this returns. A directory with a kustomization file is
        built first. If an object is too large for a client-side apply, as many CRDs are, its manifest is applied on
        the server side.
        """
        __tracebackhide__ = True
        for manifest in manifests:
            source, text = self._source(manifest)
            done = self._kubectl_apply(source, text)
            definitions = [line for line in done.stdout.splitlines() if line.startswith("customresourcedefinition.")]
            for line in definitions:
                self.wait("customresourcedefinitions.apiextensions.k8s.io", line.partition("/")[2], _is_established)
            if done.returncode and definitions:  # The file may also have objects of the kinds that it defines.
                done = self._kubectl_apply(source, text)
            if done.returncode:
                raise ClusterError(f"cannot apply {'the manifest' if text else source}: {done.stderr.strip()}")

    def get(self, resource: str, name: str, namespace: str = "default") -> Object:
        """Return one object as a dict. It is looked up in the `default` namespace unless you name another.

        `resource` is any name that kubectl accepts, such as `pods`, `deploy` or `Widget`. A missing object raises
        `ApiError`. If the API is unavailable, this retries for a minute and then raises `WaitTimeoutError`.
        """
        from kubette.library import objects

        return objects.get(self._api, resource, name, namespace)

    def list(self, resource: str, *, namespace: str = "default", selector: str = "") -> builtins.list[Object]:
        """Return the objects of a resource as dicts.

        `namespace=""` means all namespaces, and `selector` is a label selector.
        """
        from kubette.library import objects

        return objects.listed(self._api, resource, namespace=namespace, selector=selector)

    def delete(
        self,
        resource: str,
        name: str,
        namespace: str = "default",
        *,
        missing_ok: bool = False,
        cascade: Cascade = "background",
        grace_period: int | None = None,
    ) -> None:
        """Delete one object, and do not wait until it is gone.

        A missing object raises `ApiError`, unless `missing_ok` is set.
        As in kubectl, `cascade` is `background`, `foreground` or `orphan`, and `grace_period` is in seconds.
        """
        from kubette.library import objects

        objects.delete(
            self._api, resource, name, namespace, missing_ok=missing_ok, cascade=cascade, grace_period=grace_period
        )

    def exists(self, resource: str, name: str, namespace: str = "default") -> bool:
        """Return whether `get` would find the object. An unknown resource type raises `ClusterError`."""
        from kubette.library import objects

        return objects.exists(self._api, resource, name, namespace)

    @overload
    def wait(
        self,
        resource: str,
        name: str,
        condition: Condition | None = None,
        *,
        namespace: str = "default",
        timeout: float = 60,
        deleted: Literal[False] = False,
    ) -> Object: ...

    @overload
    def wait(
        self, resource: str, name: str, *, namespace: str = "default", timeout: float = 60, deleted: bool
    ) -> Object | None: ...

    def wait(
        self,
        resource: str,
        name: str,
        condition: Condition | None = None,
        *,
        namespace: str = "default",
        timeout: float = 60,
        deleted: bool = False,
    ) -> Object | None:
        """Wait until an object exists and meets the condition, and return it. With `deleted`, wait until it is gone.

        `condition` is a condition type such as `"Ready"`, or a function that gets the object after each change.
        A `KeyError` or `IndexError` in the function means "not yet". After `timeout` seconds, a `WaitTimeoutError` says
        what was last seen.
        """
        __tracebackhide__ = True
        from kubette.library import objects

        return objects.wait(self._api, resource, name, condition, namespace, timeout, deleted)

    def watch(self, resource: str, name: str = "", *, namespace: str = "", selector: str = "") -> Events:
        """Return a context manager that reports the existing objects of a resource, and then every change.

        Unlike `get`, it covers all namespaces unless you name one. `name` limits it to objects with that name, and
        `selector` is a label selector.
        """
        from kubette.library.events import Events

        selectors = {"labelSelector": selector, "fieldSelector": name and f"metadata.name={name}"}
        events = Events(self._api, self._api.resource(resource).path(namespace), selectors, boot=self._boot)
        self._watches.add(events)
        return events

    def revision(self) -> int:
        """Return the cluster's current etcd revision. Pass it to `kubette at` to see the API as it was then."""
        leases = self._api.get("/apis/coordination.k8s.io/v1/leases", {"limit": "1"})
        return int(leases["metadata"]["resourceVersion"])

    @functools.cached_property
    def api_client(self) -> Any:
        """An `ApiClient` of the official `kubernetes` package, which you must install yourself."""
        client = importlib.import_module("kubernetes.client")
        config = importlib.import_module("kubernetes.config")
        configuration = client.Configuration()
        # The client writes the key to a file, and removes that only when its process exits normally.
        config.load_kube_config(
            str(self.kubeconfig),
            client_configuration=configuration,
            temp_file_path=str(self.cluster_dir.root),
        )
        self._api_clients.append(self._closing.enter_context(client.ApiClient(configuration)))
        return self._api_clients[-1]

    def _boot(self) -> str:
        """Return a text that is different after each boot of the cluster, and empty while it is stopped."""
        from kubette.cluster import fault_journal
        from kubette.tools import host_view

        try:
            return fault_journal.boot_of(host_view.status(self.cluster_dir)["pid"])
        except (ClusterError, OSError):
            return ""

    def _resume_watches(self) -> None:
        for events in [*self._watches]:
            events._follow_boot(self._connection)  # noqa: SLF001

    def _forget_clients(self) -> None:
        """Drop the API clients, because the port and the certificates may change with a boot."""
        for client in ("_connection", "api_client"):
            vars(self).pop(client, None)

    @contextlib.contextmanager
    def _explored(self, kubeconfig: Path) -> Iterator[None]:
        """Let the caller's requests pass the explorer's proxy, which records them as the scenario's."""
        self._use(kubeconfig)
        try:
            yield
        finally:
            self._use(None)

    def _use(self, scenario_kubeconfig: Path | None) -> None:
        from kubette.library.api import Api

        self._scenario_kubeconfig = scenario_kubeconfig
        self._variables["KUBECONFIG"] = str(self.kubeconfig)
        self._connection = Api(self.kubeconfig)
        for client in self._api_clients:  # A fixture may have built other objects on them.
            client.configuration.host = self._connection.server

    @property
    def _api(self) -> Api:
        if not self.is_running:
            raise ClusterError(f'cluster "{self.name}" is not running')
        return self._connection

    @functools.cached_property
    def _connection(self) -> Api:
        from kubette.library.api import Api

        return Api(self.kubeconfig)

    def _kubectl_apply(self, source: str, text: str) -> subprocess.CompletedProcess[str]:
        is_kustomized = any(os.path.isfile(os.path.join(source, name)) for name in _KUSTOMIZATIONS)
        flag = "--kustomize" if is_kustomized else "--filename"
        words = ["apply", "--output=name", f"{flag}={source}"]
        done = self.kubectl.run(*words, stdin=text)
        # A client-side apply copies each object into an annotation, which holds only 256 KiB. It still comes first,
        # because it takes manifests that the server side refuses, such as an object from `get` with its managedFields.
        if done.returncode and "metadata.annotations: Too long" in done.stderr:
            return self.kubectl.run(*words, "--server-side", "--force-conflicts", stdin=text)
        return done

    def _source(self, manifest: Manifest) -> tuple[str, str]:
        """Return kubectl's `--filename` and its standard input."""
        if isinstance(manifest, Mapping):
            return "-", json.dumps(dict(manifest))
        if isinstance(manifest, str) and "\n" in manifest:
            return "-", manifest
        return self._path(manifest), ""


def _is_established(definition: Object) -> bool:
    from kubette.apimachinery import meta

    return meta.is_condition_true(definition, "Established")
