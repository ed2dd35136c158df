"""Controllers, the scheduler and their API server in the test's process, on a closed loop. The test plays the kubelets.

Tests are synchronous: a call that changes something returns when all have reacted, and time passes only in `advance`.
Resources have kubectl's short names, objects are in the namespace `default`, and the clock starts at `at(0)`.

plane.start("replicaset")
plane.create("rs", spec=workload(replicas=2))
assert len(plane.all("po")) == 2
"""

import asyncio
import contextlib
import json
import time

import pytest
from aiohttp import web

from harness.kube_api import api_in_process
from harness.nodes.closed_loop import ClosedLoop
from kubette.apimachinery import meta, timestamps
from kubette.client import events, resources
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import Client, Watch
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_controller_manager import app
from kubette.kube_scheduler import app as scheduler_app
from kubette.kube_scheduler import config as scheduler_config
from kubette.kube_scheduler.metrics import Metrics
from kubette.program_options.kube_controller_manager import controllers, options
from kubette.program_options.kube_scheduler import options as scheduler_options

START = 1_893_456_000  # 2030-01-01T00:00:00Z
MOMENT_S = 0.02
SERVER = "http://127.0.0.1:6443"
LABELS = {"app": "web"}
HOLD = {"finalizers": ["example.com/hold"]}
_SHORT_NAMES = {
    "cj": "cronjobs",
    "cm": "configmaps",
    "crd": "customresourcedefinitions",
    "csr": "certificatesigningrequests",
    "deploy": "deployments",
    "ds": "daemonsets",
    "ep": "endpoints",
    "hpa": "horizontalpodautoscalers",
    "no": "nodes",
    "ns": "namespaces",
    "pdb": "poddisruptionbudgets",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "quota": "resourcequotas",
    "rc": "replicationcontrollers",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sc": "storageclasses",
    "sts": "statefulsets",
    "svc": "services",
    "vac": "volumeattributesclasses",
}
_REASONS = {403: "Forbidden", 404: "NotFound", 409: "Conflict", 500: "InternalError"}


def _resource(kind):
    return getattr(resources, _SHORT_NAMES.get(kind, kind).upper()) if isinstance(kind, str) else kind


def _path(kind, name=""):
    resource = _resource(kind)
    namespace, _, name = name.rpartition("/")
    return resource.path((namespace or "default") if resource.namespaced else "", name)


def at(seconds):
    return timestamps.format_time(START + seconds)


def pod_spec(image="v1", cpu=None, **fields):
    requests = {"cpu": cpu} if cpu else {}
    return {"containers": [{"name": "main", "image": image, "resources": {"requests": requests}}], **fields}


def template(image="v1", **fields):
    return {"metadata": {"labels": LABELS}, "spec": pod_spec(image, **fields)}


def workload(**fields):
    return {"selector": {"matchLabels": LABELS}, "template": template(), **fields}


def claim_spec(size="1Gi", **fields):
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **fields}


def volume_spec(handle="disk", **fields):
    source = {"driver": "disk.test", "volumeHandle": handle}
    return {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "csi": source, **fields}


def mounts(*claims):
    return [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]


def owned_by(*owners, **fields):
    references = [meta.controller_reference(one, one["apiVersion"], one["kind"]) | fields for one in owners]
    return {"ownerReferences": references}


class Plane:
    """The usual name of an object is `web`. A name may begin with a namespace and a slash."""

    def __init__(self, directory, loop, monkeypatch):
        self.directory = directory
        self.run = loop.run_until_complete
        self.skip = loop.skip
        self.registry = Registry()
        self._scheduler_registry = Registry()
        self.writes = []  # the method and the path of the programs' requests, except for GET
        self.carried_out = []  # those of them that the API server has accepted
        # A request reads "METHOD path?query$", without the namespace `default`.
        self.refused = {}  # Those that contain a key fail with this status code.
        self.canned = {}  # Those that contain one of these get this response, or a function's of their body.
        self._loop = loop
        self._monkeypatch = monkeypatch
        self._events = []
        self._programs = {}
        self._released = {}  # An event for each resource whose watches are held back.
        self._stack = contextlib.AsyncExitStack()
        loop.skip(START - int(time.time()))
        monkeypatch.setattr(events.Recorder, "event", self._record)
        monkeypatch.setattr(events.NewRecorder, "event", self._record_with_action)
        monkeypatch.setattr(Watch, "__aiter__", self._holding_back(Watch.__aiter__))
        self.run(self._serve())

    def _holding_back(self, iterate):
        async def held_events(watch):
            async for event in iterate(watch):
                if released := self._released.get(watch._path.rpartition("/")[2]):
                    await released.wait()
                yield event

        return held_events

    @contextlib.contextmanager
    def lagging(self, kind):
        """Hold back the events of one resource, so that the programs' caches of it are stale until the block ends."""
        name = _resource(kind).resource
        self._released[name] = asyncio.Event()
        try:
            yield
        finally:
            self._released.pop(name).set()
        self.advance()

    def _record(self, about, severity, reason, message, field_path=""):
        self._events.append(f"{severity} {reason}: {message}".removeprefix("Normal "))

    def _record_with_action(self, about, severity, reason, action, message, related=None):
        self._record(about, severity, reason, message)

    async def _serve(self):
        flags = ["--disable-admission-plugins=ServiceAccount,Priority,TaintNodesByCondition,DefaultTolerationSeconds"]
        self._api = await self._stack.enter_async_context(api_in_process.serving(self.directory, flags))
        server = web.Server(self._handle, handler_cancellation=True, access_log=None)
        self._loop.listeners["127.0.0.1", 6443] = server
        self._stack.push_async_callback(server.shutdown, 0.01)
        self.client = await self._stack.enter_async_context(Client(ClientConfig(SERVER, token=api_in_process.TOKEN)))

    async def _handle(self, request):
        line = f"{request.method} {request.rel_url.human_repr()}$".replace("/namespaces/default/", "/")
        write = line.partition("?")[0].removesuffix("$")
        if request.method != "GET":
            self.writes.append(write)
        for text, code in self.refused.items():
            if text in line:
                failure = {"kind": "Status", "code": code, "reason": _REASONS[code], "message": "refused"}
                return web.json_response(failure, status=code)
        for text, response in self.canned.items():
            if text in line:
                return web.json_response(response(await request.json()) if callable(response) else response)
        response = await self._api.app.server.handle(request)
        if request.method != "GET" and response.status < 300:
            self.carried_out.append(write)
        return response

    def release(self, number):
        """Make the programs that start from now on behave as those of this release."""
        self._monkeypatch.setenv(version.VARIABLE, f"v{number}.0")

    def start(self, *words):
        """Run the named controllers with the flags among the words, in place of those that ran before."""
        parsed = options.flag_set().parse([word for word in words if word.startswith("--")])
        chosen = controllers.selected([word for word in words if not word.startswith("--")])
        features = FeatureGates(version.git_version(), parsed.feature_gates)
        self.registry = Registry()
        self._launch("controllers", app.run_controllers(parsed, chosen, self.client, self.registry, features))

    def start_scheduler(self, **fields):
        self._scheduler_registry = Registry()
        instruments = Metrics(self._scheduler_registry)
        self._launch("scheduler", scheduler_app.schedule(self.client, self.configured(**fields), instruments))

    def configured(self, **fields):
        """Return the scheduler's settings for a configuration file with these fields."""
        file = self.directory / "scheduler.json"
        kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
        file.write_text(json.dumps(kind | fields))
        return scheduler_config.load(scheduler_options.flag_set().parse([f"--config={file}"]))

    def _launch(self, name, program):
        self.stop(name)
        self._programs[name] = self._loop.create_task(program)
        self.advance()

    def stop(self, name="controllers"):
        if task := self._programs.pop(name, None):
            task.cancel()
            self.run(asyncio.wait([task]))

    def close(self):
        for name in list(self._programs):
            self.stop(name)
        self.run(self._stack.aclose())

    def advance(self, seconds=MOMENT_S):
        """Let time pass. If an error has ended a program, raise it."""
        self.run(asyncio.sleep(seconds))
        for task in self._programs.values():
            if task.done():
                task.result()

    def advance_to(self, seconds):
        self.advance(START + seconds - time.time())

    def recover(self, seconds=1):
        """Stop refusing requests, and let the programs retry."""
        self.refused.clear()
        self.advance(seconds)

    def _request(self, method, path, body=None, **more):
        response = self.run(self._api(method, path, body, **more))
        assert response.status < 300, response.body
        if method != "GET":
            self.advance()
        return response.body

    def create(self, kind, name="web", metadata=None, **fields):
        resource = _resource(kind)
        namespace, _, name = name.rpartition("/")
        head = {
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": {"name": name, **(metadata or {})},
        }
        return self._request("POST", _path(kind, f"{namespace}/"), head | fields)

    def patch(self, kind, name="web", subresource="", **fields):
        path = f"{_path(kind, name)}/{subresource}".rstrip("/")
        return self._request("PATCH", path, fields, content_type="application/merge-patch+json")

    def change(self, kind, name="web", **spec):
        return self.patch(kind, name, spec=spec)

    def report(self, kind, name="web", **status):
        return self.patch(kind, name, "status", status=status)

    def delete(self, kind, name="web", **query):
        self._request("DELETE", _path(kind, name), query=query)

    def add_node(self, name, labels=None, cpu="4", ready="True", **spec):
        conditions = [{"type": "Ready", "status": ready}] if ready else []
        status = {"allocatable": {"cpu": cpu, "pods": "9"}, "conditions": conditions}
        return self.create("no", name, {"labels": labels}, spec=spec, status=status)

    def add_pod(self, name="web", metadata=None, **spec):
        return self.create("po", name, {"labels": LABELS, **(metadata or {})}, spec=pod_spec(**spec))

    def remove_pod(self, name="web"):
        self.delete("po", name, gracePeriodSeconds=0)

    def make_ready(self, *names, ready="True", **status):
        condition = {"type": "Ready", "status": ready, "lastTransitionTime": timestamps.format_time(time.time())}
        for name in names or self.names("po"):
            self.report("po", name, phase="Running", conditions=[condition], **status)

    def add_widget_kind(self):
        schema = {"openAPIV3Schema": {"type": "object"}}
        versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        names = {"plural": "widgets", "kind": "Widget"}
        self.create(
            "crd",
            "widgets.a.test",
            spec={"group": "a.test", "scope": "Namespaced", "names": names, "versions": versions},
        )
        self.advance(0.5)
        return resources.Resource("a.test", "v1", "widgets", "Widget")

    def get(self, kind, name="web"):
        return self._request("GET", _path(kind, name))

    def all(self, kind):
        return self.get(kind, "")["items"]

    def names(self, kind):
        return [meta.name(one) for one in self.all(kind)]

    def terminating(self, kind="po"):
        return [meta.name(one) for one in self.all(kind) if meta.is_being_deleted(one)]

    def status(self, kind, name="web"):
        return self.get(kind, name).get("status", {})

    def counts(self, kind, name="web"):
        """Return the numbers in a status that are not zero, except for the generation."""
        status = self.status(kind, name) | {"observedGeneration": 0}
        return {key: value for key, value in status.items() if value and isinstance(value, int)}

    def conditions(self, kind, name="web", detail="reason"):
        found = self.status(kind, name).get("conditions", ())
        return {one["type"]: f"{one['status']} {one.get(detail, '')}".strip() for one in found}

    def events(self):
        """Return the distinct events since the last call."""
        found = list(dict.fromkeys(self._events))
        self._events.clear()
        return found

    def reasons(self):
        return [event.partition(":")[0] for event in self.events()]

    def metrics(self, prefix):
        """Return the series with this prefix that are not zero, by the rest of their name."""
        lines = (self.registry.render() + self._scheduler_registry.render()).replace('"', "").splitlines()
        samples = [line.rsplit(" ", 1) for line in lines if line.startswith(prefix)]
        return {name.removeprefix(prefix): float(value) for name, value in samples if float(value)}


@contextlib.contextmanager
def running(directory):
    with (
        pytest.MonkeyPatch.context() as monkeypatch,
        asyncio.Runner(loop_factory=lambda: ClosedLoop(monkeypatch)) as runner,
        contextlib.closing(Plane(directory, runner.get_loop(), monkeypatch)) as plane,
    ):
        yield plane
