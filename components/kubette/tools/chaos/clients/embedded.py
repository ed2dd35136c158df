"""Pure: tells the requests of an operator that runs inside a test, or that the test has started, from the test's own.

Both have the scenario's kubeconfig, so they arrive at one port with one identity. There are two cases.

An operator may have a user agent to itself, as kopf and `make run &` do. It shows that by opening an informer's watch
before it has written anything. All requests with that user agent are then the operator's.

In envtest, the test and the manager share the user agent and the connections. The informers are the operator's, and
each write is judged by what it does. One sign is exact: the operator reads from its informers and the test from the
API. So the objects that go to the informers get a mark, which comes back in every update that is based on them.

A fault that hits the test would be reported as the operator's bug. So a write counts as the operator's only with good
reason. One that may be from either side belongs to nobody: it is not disturbed, and it is no step.
"""

import dataclasses

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in
from kubette.tools.chaos import names
from kubette.tools.chaos.clients import calls
from kubette.tools.chaos.clients.calls import Call

OPERATOR = (names.EMBEDDED,)
TEST = (calls.SCENARIO,)
NOBODY = ()
# The mark is in metadata.selfLink. Clients still carry that field along, and the API server drops it.
MARK = "/informer"
_OPERATOR_AGENTS = ("kopf",)
_TEST_AGENTS = ("kubectl", "oc", "helm", "kubette")  # These tools open watches in order to wait.
_WORKLOAD_GROUPS = ("apps", "batch")

Key = tuple[str, str, str]  # resource, namespace and name


def marked(obj: Object) -> Object:
    """Return an object, or a list of objects, with the mark."""
    if isinstance(obj.get("items"), list) and not meta.name(obj):
        return {**obj, "items": [marked(item) for item in obj["items"]]}
    return {**obj, "metadata": {**obj["metadata"], "selfLink": MARK}} if meta.name(obj) else obj


def agent(call: Call) -> str:
    return call.header("user-agent").partition("/")[0].lower()


def is_of_go_test(call: Call) -> bool:
    """Return whether a request comes from a Go test.

    client-go puts the program's name in the user agent, and Go names a test binary PACKAGE.test.
    """
    return agent(call).endswith(".test")


class Attribution:
    """What has been seen on the scenario's port in one run."""

    def __init__(self) -> None:
        self._dedicated = set(_OPERATOR_AGENTS)
        self._writers: set[str] = set()  # user agents
        self._watched: set[str] = set()  # resources
        self._cached: dict[Key, Object] = {}  # the latest objects sent to the informers of a shared user agent
        self._made: set[Key] = set()  # objects that the operator created
        self._managed: set[str] = set()  # the resources whose objects the operator is known to reconcile
        # Objects that the test read. The key of a list has no name, and may have no namespace.
        self._read: set[Key] = set()

    def attributed(self, call: Call) -> Call:
        """Return the request with its sender as its `clients`."""
        return dataclasses.replace(call, clients=self._sender(call))

    def marks(self, call: Call) -> bool:
        """Return whether the objects in the response to an attributed request get the mark."""
        return call.clients == OPERATOR and agent(call) not in self._dedicated

    def notice(self, call: Call, response: Object) -> None:
        """Record the successful response to an attributed request, or one event of its watch."""
        if call.clients != OPERATOR:
            if call.info.verb in ("get", "list"):
                self._read.add(_key(call))
            return
        items = response.get("items") if call.info.verb == "list" else [response]
        for obj in items or ():
            key = (call.info.resource, meta.namespace(obj), meta.name(obj))
            if call.info.verb in ("list", "watch"):
                self._cached[key] = obj
            elif call.info.verb == "create" or (_is_apply(call) and _is_owned(call.object)):
                self._made.add(key)
                self._note_owners(obj)
            elif call.info.verb in names.WRITES and _key(call) not in self._made:
                self._managed.add(call.info.resource)

    def _note_owners(self, obj: Object) -> None:
        owners = {owner.get("uid") for owner in meta.owner_references(obj)}
        self._managed.update(key[0] for key, cached in self._cached.items() if meta.uid(cached) in owners)

    def _sender(self, call: Call) -> tuple[str, ...]:
        name = agent(call)
        if name in _TEST_AGENTS or not call.info.is_resource:
            return TEST
        if _is_of_informer(call):
            if call.info.verb == "watch":
                self._watched.add(call.info.resource)
                if name not in self._writers and not is_of_go_test(call):
                    self._dedicated.add(name)
            return OPERATOR
        if name in self._dedicated:
            return OPERATOR
        if not calls.is_match(call, names.WRITES, ""):
            return TEST
        self._writers.add(name)
        # Without an informer the test calls the reconciler itself, and nothing would try again after a fault.
        return self._writer(call) if self._watched else TEST

    def _writer(self, call: Call) -> tuple[str, ...]:
        if call.info.verb == "create" or (_is_apply(call) and _is_owned(call.object)):
            return OPERATOR if _is_owned(call.object) else TEST
        if call.info.subresource and not _is_custom(call):
            return TEST  # The test stands in for the kubelet or a built-in controller.
        if call.info.verb == "update":
            return self._updater(call)
        if _key(call) in self._made:
            return self._writer_of_owned(call)
        if call.info.verb != "patch" or call.info.resource not in self._watched:
            return TEST
        if call.info.subresource == "status":
            return OPERATOR if call.info.resource in self._managed else NOBODY
        if _patches_only_finalizers(call.object):
            # To clean up, a test may remove all finalizers with the same patch as the operator.
            return OPERATOR if meta.finalizers(call.object) else NOBODY
        return TEST

    def _updater(self, call: Call) -> tuple[str, ...]:
        if get_in(call.object, "metadata", "selfLink") != MARK:
            return TEST
        if _key(call) in self._made or call.info.subresource == "status":
            return OPERATOR
        # Some suites read through the manager's cache too. So a change to the desired state cannot be attributed.
        return OPERATOR if _order(call.object) == _order(self._cached.get(_key(call), {})) else NOBODY

    def _writer_of_owned(self, call: Call) -> tuple[str, ...]:
        """Attribute a write to an object that the operator owns.

        A test may damage such an object to see it repaired, but in that case it has read the object before.
        """
        resource, namespace, _ = key = _key(call)
        has_read = not self._read.isdisjoint([key, (resource, namespace, ""), (resource, "", "")])
        return NOBODY if has_read or call.info.subresource else OPERATOR


def _key(call: Call) -> Key:
    namespace = "" if call.info.resource == "namespaces" else call.info.namespace
    return call.info.resource, namespace, call.info.name


def _is_of_informer(call: Call) -> bool:
    """Return whether a request comes from an informer.

    An informer accepts a list from the watch cache, and asks for bookmarks. A wait is usually for one object.
    """
    if call.info.name or "metadata.name=" in call.query.get("fieldSelector", ""):
        return False
    if call.info.verb == "list":
        return call.query.get("resourceVersion", "") != ""
    return call.info.verb == "watch" and (
        call.query.get("allowWatchBookmarks") == "true" or agent(call) in _OPERATOR_AGENTS
    )


def _is_custom(call: Call) -> bool:
    return "." in call.info.group and not call.info.group.endswith(".k8s.io")


def _is_apply(call: Call) -> bool:
    return call.info.verb == "patch" and "apply-patch" in call.header("content-type")


def _is_owned(obj: Object) -> bool:
    """Return whether an owner is not a workload.

    A test that creates a workload's pods makes the workload their owner.
    """
    owners = get_in(obj, "metadata", "ownerReferences")
    if not isinstance(owners, list) or not all(isinstance(owner, dict) for owner in owners):
        return False
    return any(str(owner.get("apiVersion")).partition("/")[0] not in _WORKLOAD_GROUPS for owner in owners)


def _patches_only_finalizers(patch: Object) -> bool:
    return patch.keys() == {"metadata"} and set(patch["metadata"] or ()) - {"resourceVersion"} == {"finalizers"}


def _order(obj: Object) -> object:
    """Return an object's desired state without empty fields, which Go adds or drops when it sends an object back."""
    content = {name: value for name, value in obj.items() if name not in ("apiVersion", "kind", "metadata", "status")}
    return _without_empty({**content, "labels": meta.labels(obj)})


def _without_empty(value: object) -> object:
    if isinstance(value, list):
        return [_without_empty(item) for item in value]
    if not isinstance(value, dict):
        return value
    reduced = {name: _without_empty(inner) for name, inner in value.items()}
    return {name: inner for name, inner in reduced.items() if inner}
