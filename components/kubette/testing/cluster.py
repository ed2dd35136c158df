"""What `kubette_cluster` answers: one running cluster, as a test uses it."""

import contextlib
import functools
import importlib
import json
import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.cluster.clock.api import ClusterClock
from kubette.machines import layout
from kubette.testing.api import Api, Object
from kubette.testing.errors import ClusterError
from kubette.testing.events import Events
from kubette.testing.programs import Kubectl, Program, Started, Word
from kubette.tools.chaos.api import Chaos

_DEFINITIONS = Resource("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False)


class Cluster:
    """`kubeconfig` is the administrator's file; `env` are the variables that lead a program there."""

    def __init__(self, place: layout.Layout, project: Path, fork: Callable[["Cluster"], "Cluster"]) -> None:
        self.place, self.name, self.kubeconfig = place, place.root.name, place.kubeconfig
        self.env = {"KUBECONFIG": str(self.kubeconfig), "KUBETTE_HOME": str(place.root.parent), "KUBECACHEDIR": str(place.root / "kubectl-cache")}
        self.kubectl, self.chaos, self.clock = Kubectl(self.env), Chaos(place), ClusterClock(place)
        self.started: list[Started] = []
        self._project, self._fork, self._api = project, fork, Api(self.kubeconfig)
        self._closing = contextlib.ExitStack()
        self.server = self._api.server

    def __repr__(self) -> str:
        return f"<cluster {self.name} at {self.server}>"

    def apply(self, *manifests: str | os.PathLike[str] | Mapping[str, Any]) -> None:
        """Files, folders, YAML texts or objects, one after another. The kinds that they define are served when it returns."""
        __tracebackhide__ = True
        for manifest in manifests:
            source, text = self._source(manifest)
            apply = functools.partial(self.kubectl.run, "apply", "--output=name", f"--filename={source}", stdin=text)
            done = apply()
            defined = [line.partition("/")[2] for line in done.stdout.splitlines() if line.startswith("customresourcedefinition.")]
            for name in defined:
                with Events(self._api, _DEFINITIONS.path(), {"fieldSelector": f"metadata.name={name}"}) as events:
                    events.until(lambda event: meta.is_condition_true(event.object, "Established"))
            if done.returncode and defined:  # objects of a kind that came in the same file
                done = apply()
            if done.returncode:
                raise ClusterError(f"cannot apply {'the manifest' if text else source}: {done.stderr.strip()}")

    def _source(self, manifest: str | os.PathLike[str] | Mapping[str, Any]) -> tuple[str, str]:
        """A path that is not there from here is taken from pytest's root folder."""
        if isinstance(manifest, Mapping):
            return "-", json.dumps(dict(manifest))
        if isinstance(manifest, str) and "\n" in manifest:
            return "-", manifest
        return str(manifest if os.path.exists(manifest) or not (self._project / manifest).exists() else self._project / manifest), ""

    def get(self, resource: str, name: str, namespace: str = "default") -> Object:
        """One object. Raises ApiError; waits for an API that is away."""
        return self._api.get(self._api.resource(resource).path(namespace, name))

    def watch(self, resource: str, name: str = "", *, namespace: str = "", selector: str = "") -> Events:
        """For a `with`: the changes of a resource, in all namespaces unless one is named; `selector` is of labels."""
        selectors = {"labelSelector": selector, "fieldSelector": name and f"metadata.name={name}"}
        return Events(self._api, self._api.resource(resource).path(namespace), selectors)

    def start(self, *command: Word, env: Mapping[str, str] | None = None) -> Started:
        """A program on the host that is led to this cluster, and ends with it."""
        started = Started(command, {**self.env, **(env or {})}, self.place.root / "logs" / f"program-{len(self.started) + 1}.log")
        self.started.append(self._closing.enter_context(started))
        return started

    def kubette(self, verb: str, *args: Word) -> str:
        """Any command that takes --name: kubette("load", "image.tar"). Answers what it printed."""
        __tracebackhide__ = True
        if verb == "fork":
            raise ClusterError("a cluster of that command would outlive the test: use cluster.fork()")
        return Program("kubette", [sys.executable, "-P", "-m", "kubette.cli"], self.env)(verb, f"--name={self.name}", *args)

    def revision(self) -> int:
        """The newest, for `kubette("at", ...)` later."""
        return int(self._api.get(resources.LEASES.path(), {"limit": "1"})["metadata"]["resourceVersion"])

    def fork(self) -> "Cluster":
        """A copy as it is now, which lives as long as the test or fixture that called."""
        return self._fork(self)

    @functools.cached_property
    def api_client(self) -> Any:
        """The ApiClient of the package `kubernetes`, which must be installed."""
        client = importlib.import_module("kubernetes.client")
        configuration, config = client.Configuration(), importlib.import_module("kubernetes.config")
        # The client writes the key to a file, and removes that only when its process ends well.
        config.load_kube_config(str(self.kubeconfig), client_configuration=configuration, temp_file_path=str(self.place.root))
        return self._closing.enter_context(client.ApiClient(configuration))

    def close(self) -> None:
        """Ends what runs beside it."""
        self._closing.close()
