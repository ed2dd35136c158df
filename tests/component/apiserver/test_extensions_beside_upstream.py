"""Webhooks and aggregated APIs: each story is played to our API server and to the real one. What clients are answered,
what the other servers are asked and what the audit notes must be the same. Nothing but loopback is ever registered: the
real server dials what it is given.
"""

import base64
import contextlib
import difflib
import http.client
import json
import re
import threading
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver, extension_server
from harness.kube_api.extension_server import (
    SERVICE,
    Asked,
    ExtensionServer,
    Raw,
    add,
    answering,
    encoded,
    patching,
    rule,
)
from harness.processes.eventually import eventually
from kubette.apimachinery.objects import Object

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "openssl", "kube-apiserver")]


CORE = "/api/v1/namespaces/default"
MAPS, PODS = f"{CORE}/configmaps", f"{CORE}/pods"
REGISTRATION = "/apis/admissionregistration.k8s.io/v1"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
APPLY, MERGE = "application/apply-patch+yaml", "application/merge-patch+json"
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
CONTAINER = {"name": "a", "image": "nginx"}
POD_SPEC = {"containers": [CONTAINER], "automountServiceAccountToken": False}
_VOLATILE = ("resourceVersion", "token", "clusterIP", "clusterIPs", "nodePort")
# What Go's structs say of an object that has no status yet.
_ZERO_STATUSES = ({"loadBalancer": {}}, {"currentReplicas": 0, "desiredReplicas": 0})
_RANDOM = re.compile(
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=generated-)\w{5}|"
    r"(?<=kube-api-access-)\w{5}"
)


def named(name: str, labels: Object | None = None, **more: Any) -> Object:
    return {"metadata": {"name": name, **({"labels": labels} if labels else {})}, **more}


def steady(value: Any) -> Any:
    """Without what differs from run to run. Who owns which field is compared by one story only."""
    if isinstance(value, dict):
        value = {**value, "status": {}} if value.get("status") in _ZERO_STATUSES else value
        return {key: "…" if key in _VOLATILE else steady(one) for key, one in value.items() if key != "managedFields"}
    if isinstance(value, list):
        return [steady(one) for one in value]
    return _RANDOM.sub("…", value) if isinstance(value, str) else value


class Stage:
    """One API server, and the record of a story."""

    def __init__(self, server: apiserver.Server, other: ExtensionServer) -> None:
        self.server, self.other, self.record = server, other, []

    def send(self, method: str, path: str, body: Any = None, **headers: str) -> tuple[int, Any, Any]:
        connection = http.client.HTTPSConnection(
            self.server.url.removeprefix("https://"), context=apiserver.unverified_tls(), timeout=60
        )
        sent = {
            "Authorization": f"Bearer {self.server.token}",
            "User-Agent": "story",
            "Content-Type": MERGE if method == "PATCH" else "application/json",
        }
        with contextlib.closing(connection):
            connection.request(
                method,
                path,
                body and json.dumps(body),
                sent | {name.replace("_", "-"): value for name, value in headers.items()},
            )
            answer = connection.getresponse()
            text = answer.read().decode()
        return answer.status, json.loads(text) if text.startswith("{") else text, answer.headers

    def given(self, path: str, body: Object) -> Object:
        code, made, _ = self.send("POST", path, body)
        assert code == 201, made
        return made

    def play(self, method: str, path: str, body: Any = None, *, only_reviews: bool = False, **headers: str) -> Any:
        """A request for the record."""
        self.other.asked.clear()
        audit_id = str(uuid.uuid4())
        code, answer, heard = self.send(method, path, body, Audit_Id=audit_id, **headers)
        # The servers write objects of their own meanwhile.
        asked = [one for one in self.other.asked if one.body and "system:apiserver" not in str(one.body)]
        entry = {"asked": [[one.target, one.client, one.headers.get("Authorization"), one.body] for one in asked]}
        if not only_reviews:
            entry |= {
                "code": code,
                "answer": answer,
                "warnings": heard.get_all("Warning"),
                "audit": self._audited(audit_id),
            }
        self.record.append({f"{method} {path}": steady(entry)})
        return answer

    def outline(self, method: str, path: str, body: Any = None) -> None:
        """Only who was asked about what."""
        self.other.asked.clear()
        self.send(method, path, body)
        self.record.append(
            [
                [one.target, *map(one.body["request"].get, ("operation", "kind", "resource", "subResource"))]
                for one in self.other.asked
                if one.body
            ]
        )

    def _audited(self, audit_id: str) -> Object:
        log = self.server.directory / "audit.log"
        lines = eventually(
            lambda: [one for one in log.read_text().splitlines(keepends=True) if audit_id in one and one.endswith("\n")]
        )
        return {
            key: value
            for key, value in json.loads(lines[0])["annotations"].items()
            if "webhook" in key or "example" in key
            if "latency" not in key
        }

    def configure(self, kind: str, *webhooks: Object) -> None:
        """Until they are in force, which a further webhook shows."""
        mark = uuid.uuid4().hex
        marker = self.other.webhook(mark, answering(), rule("limitranges"))
        head = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": f"{kind}WebhookConfiguration"}
        path = f"{REGISTRATION}/{kind.lower()}webhookconfigurations"
        self.send("DELETE", f"{path}/story")
        self.given(path, {**head, **named("story", webhooks=[marker, *webhooks])})

        def is_in_force() -> bool:
            self.send("POST", f"{CORE}/limitranges?dryRun=All", named("marker"))
            return any(mark in one.target for one in self.other.asked)

        eventually(is_in_force)

    def try_each(self, kind: str, **webhooks: Object) -> None:
        """Each on a config map of its own."""
        self.configure(
            kind, *({**hook, "objectSelector": {"matchLabels": {"for": name}}} for name, hook in webhooks.items())
        )
        for name in webhooks:
            self.play("POST", f"{MAPS}?dryRun=All", named("one", {"for": name}))


def _images(asked: Asked) -> Object | Raw:
    verdicts = {
        "bad": {"allowed": False, "reason": "it is bad"},
        "mute": {"allowed": False},
        "noted": {"allowed": True, "auditAnnotations": {"a": "b"}},
    }
    image = asked.body["spec"]["containers"][0]["image"]
    return Raw(500, b"ouch") if image == "broken" else {**asked.body, "status": verdicts.get(image, {"allowed": True})}


def _flags(directory: Path, other: ExtensionServer) -> list[str]:
    def file(name: str, **content: Any) -> str:
        (directory / name).write_text(json.dumps(content))
        return str(directory / name)

    caller, proxy = other.authority.issue("caller"), other.authority.issue("front-proxy")
    pair = {"client-certificate": caller.cert, "client-key": caller.key}
    users = file(
        "users",
        apiVersion="v1",
        kind="Config",
        users=[{"name": f"*.default.svc:{other.server_port}", "user": {**pair, "token": "secret"}}],
    )
    backend = {
        "clusters": [
            {"name": "a", "cluster": {"server": f"{other.url}/images", "certificate-authority": other.authority.cert}}
        ],
        "users": [{"name": "a", "user": pair}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "current-context": "a",
    }
    version = "apiserver.config.k8s.io/v1"
    policy = {
        "kubeConfigFile": file("backend", apiVersion="v1", kind="Config", **backend),
        "retryBackoff": 1,
        "defaultAllow": True,
    }
    plugins = [
        {
            "name": "ValidatingAdmissionWebhook",
            "configuration": {"apiVersion": version, "kind": "WebhookAdmissionConfiguration", "kubeConfigFile": users},
        },
        {"name": "ImagePolicyWebhook", "configuration": {"imagePolicy": policy}},
    ]
    audit = file(
        "audit",
        apiVersion="audit.k8s.io/v1",
        kind="Policy",
        omitStages=["RequestReceived"],
        rules=[{"level": "Request", "users": ["admin"]}],
    )
    return [
        "--enable-admission-plugins=ImagePolicyWebhook,NamespaceAutoProvision",
        (
            "--admission-control-config-file="
            f"{file('admission', apiVersion=version, kind='AdmissionConfiguration', plugins=plugins)}"
        ),
        f"--audit-policy-file={audit}",
        f"--proxy-client-cert-file={proxy.cert}",
        f"--proxy-client-key-file={proxy.key}",
    ]


@pytest.fixture(scope="module")
def stages(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Stage]]:
    directory = tmp_path_factory.mktemp("extensions")
    with contextlib.ExitStack() as stack:
        other = stack.enter_context(extension_server.running(directory))
        other.paths["/images"] = _images
        flags, made = _flags(directory, other), []
        for name, program in (("real", apiserver.real()), ("ours", apiserver.ours_of_its_release())):
            own = [*flags, f"--audit-log-path={directory / name / 'audit.log'}"]
            stage = Stage(stack.enter_context(apiserver.running(directory / name, own, program=program)), other)
            stage.given(f"{CORE}/serviceaccounts", named("default"))
            for service in (SERVICE, "alias"):
                stage.given(
                    f"{CORE}/services", named(service, spec={"type": "ExternalName", "externalName": "localhost"})
                )
            stage.given(
                f"{CORE}/services",
                named("empty", spec={"clusterIP": "None", "ports": [{"name": "https", "port": 443}]}),
            )
            made.append(stage)
        yield made


def both_see(s: Stage, *rules: Object, **more: Any) -> None:
    for kind in ("Mutating", "Validating"):
        s.configure(kind, s.other.webhook(kind.lower(), answering(), *rules, **more))


def every_verb(s: Stage) -> None:
    both_see(s, rule("configmaps", "namespaces/*"))
    made = s.play("POST", f"{MAPS}?fieldManager=me&fieldValidation=Strict", named("a", data={"a": "1"}))
    s.play("POST", f"{MAPS}?dryRun=All", {"metadata": {"generateName": "generated-"}})
    s.play("PUT", f"{MAPS}/a", {**made, "data": {"a": "2"}})
    s.play(
        "PATCH",
        f"{MAPS}/a",
        {"data": {"b": "3"}},
        Impersonate_User="jo",
        Impersonate_Group="system:masters",
        Impersonate_Extra_Team="x",
    )
    s.play(
        "PATCH",
        f"{MAPS}/b?fieldManager=me",
        named("b", {"b": "b"}, apiVersion="v1", kind="ConfigMap"),
        Content_Type=APPLY,
    )
    s.play("POST", MAPS, named("Not valid"))
    s.play("DELETE", f"{MAPS}/a?propagationPolicy=Background")
    s.outline("DELETE", f"{MAPS}?labelSelector=b")  # upstream leaves out the name
    space = s.play("POST", "/api/v1/namespaces", named("space"))
    s.play("PUT", "/api/v1/namespaces/space/finalize", {**space, "spec": {}})
    s.play(
        "DELETE", "/api/v1/namespaces/space", {"preconditions": {"uid": space["metadata"]["uid"]}}, only_reviews=True
    )


def subresources(s: Stage) -> None:
    deployments = "/apis/apps/v1/namespaces/default/deployments"
    s.given(PODS, named("p", spec=POD_SPEC))
    s.given(
        deployments,
        named("d", spec={"selector": {"matchLabels": {"a": "b"}}, "template": named("t", {"a": "b"}, spec=POD_SPEC)}),
    )
    both_see(
        s,
        rule("pods/*", "bindings", "*/token", "*/proxy"),
        rule("deployments/*", group="apps"),
        rule("*", group="authentication.k8s.io"),
    )
    s.play("PATCH", f"{deployments}/d/scale", {"spec": {"replicas": 3}})
    for stream in (
        "exec?command=ls&command=-l&stdout=true&container=a",
        "attach?stdin=true&tty=1",
        "portforward?ports=80,81",
        "proxy/a/b",
    ):
        s.play("POST", f"{PODS}/p/{stream}", only_reviews=True)
    s.play("POST", f"{CORE}/bindings?dryRun=All", named("p", target={"name": "n"}), only_reviews=True)
    s.play("POST", f"{PODS}/p/binding", named("p", target={"name": "n"}), only_reviews=True)
    s.play("POST", f"{PODS}/p/eviction", named("p", apiVersion="policy/v1", kind="Eviction"), only_reviews=True)
    s.outline("POST", f"{CORE}/serviceaccounts/default/token", {"spec": {}})
    s.outline("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": "x"}})
    s.configure("Mutating", s.other.webhook("cap", patching(add("/spec/replicas", 5)), rule("*/scale", group="apps")))
    s.play("PATCH", f"{deployments}/d/scale", {"spec": {"replicas": 50}})


def matching(s: Stage) -> None:
    hook, events = s.other.webhook, rule("events", group="events.k8s.io")
    s.given("/api/v1/namespaces", named("red", {"colour": "red"}))
    s.configure(
        "Mutating",
        hook(
            "equivalent",
            patching(add("/spec/maxReplicas", 7)),
            rule("horizontalpodautoscalers", group="autoscaling", version="v1"),
        ),
        hook(
            "exact",
            answering(),
            events,
            rule("horizontalpodautoscalers", group="autoscaling", version="v1"),
            matchPolicy="Exact",
        ),
        hook(
            "red", answering(), rule("configmaps", "namespaces"), namespaceSelector={"matchLabels": {"colour": "red"}}
        ),
        hook("labelled", answering(), objectSelector={"matchExpressions": [{"key": "seen", "operator": "Exists"}]}),
        hook(
            "cluster",
            answering(),
            rule("configmaps", "namespaces", scope="Cluster"),
            admissionReviewVersions=["v2", "v1beta1"],
        ),
    )
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"}, "maxReplicas": 2}
    s.play(
        "POST",
        "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers",
        named("h", spec=spec),
        only_reviews=True,
    )
    s.record.append(s.send("GET", "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers/h")[1]["spec"])
    s.play("POST", "/api/v1/namespaces/red/configmaps", named("m"))
    s.play("POST", "/api/v1/namespaces", named("also-red", {"colour": "red"}))
    s.play("POST", MAPS, named("m", {"seen": "yes"}))
    s.play("PATCH", f"{MAPS}/m", {"metadata": {"labels": None}})
    s.play("DELETE", f"{MAPS}/m")


def conditions(s: Stage) -> None:
    def when(name: str, *expressions: str, **more: Any) -> Object:
        given = [{"name": f"c{index}", "expression": one} for index, one in enumerate(expressions)]
        return s.other.webhook(name, answering(), matchConditions=given, **more)

    s.try_each(
        "Validating",
        yes=when("yes", "object.metadata.name == 'one'", "request.dryRun", "oldObject == null"),
        no=when("no", "object.data.a == 'b'", "request.userInfo.username != 'admin'"),
        allowed=when("allowed", "authorizer.requestResource.check('delete').allowed()"),
        broken=when("broken", "object.data.a == 'b'"),
        ignored=when("ignored", "object.data.a == 'b'", failurePolicy="Ignore"),
    )


def answers(s: Stage) -> None:
    causes = {"causes": [{"reason": "FieldValueInvalid", "message": "no", "field": "data"}]}
    behaviours = {
        "mute": answering(allowed=False),
        "message": answering(
            allowed=False,
            status={"code": 422, "reason": "Invalid", "message": "no", "details": causes},
            warnings=["mind"],
        ),
        "reason": answering(allowed=False, status={"code": 200, "reason": "because"}),
        "noted": answering(
            warnings=["one", 'two "2"', "one", ""], auditAnnotations={"key": "value", "no key": "value"}
        ),
        "uid": answering(uid="other"),
        "mistyped": answering(allowed="yes"),
        "absent": lambda asked: asked.body,
        "kindless": lambda asked: {"response": answering()(asked)["response"]},
        "patch": patching(add("/data", {"a": "b"}), add("/unknown", 1)),
        "untyped": answering(patch=encoded([])),
        "typed": answering(patchType="JSONPatch"),
        "merge": answering(patch=encoded([add("/data", {})]), patchType="Merge"),
        "object": answering(patch=encoded({"a": 1}), patchType="JSONPatch"),
        "misfit": patching(add("/data/a", "b")),
        "removal": patching({"op": "remove", "path": "/data"}),
        "number": patching(add("/data", {"a": 1})),
        "invalid": patching(add("/data", {"a b": "c"})),
        "moved": patching(add("/metadata/namespace", "kube-system")),
        "renamed": patching(add("/metadata/name", "two")),
        "empty": lambda _: Raw(200),
        **{f"code{code}": lambda _, code=code: Raw(code, b"ouch\n") for code in (400, 403, 404, 418, 500, 503)},
    }
    for kind in ("Validating", "Mutating"):
        s.try_each(kind, **{name: s.other.webhook(name, behaviour) for name, behaviour in behaviours.items()})
        s.configure(kind)


def ways(s: Stage) -> None:
    def by(name: str, way: Object, **more: Any) -> Object:
        return s.other.webhook(name, answering(), clientConfig={"caBundle": s.other.ca_bundle, **way}, **more)

    def service(name: str) -> Object:
        return {"service": {"namespace": "default", "name": name, "port": s.other.server_port, "path": "/service"}}

    s.other.paths["/slash/"] = answering()
    s.try_each(
        "Validating",
        service=by("service", service(SERVICE)),
        slash=by("slash", {"url": f"{s.other.url}/slash/"}),
        alias=by("alias", service("alias")),
        missing=by("missing", service("missing")),
        refused=by("refused", s.other.nobody),
        ignored=by("ignored", s.other.nobody, failurePolicy="Ignore"),
        untrusted=by("untrusted", {"url": s.other.url, "caBundle": ""}),
        garbage=by("garbage", {"url": s.other.url, "caBundle": base64.b64encode(b"\n").decode()}),
    )
    released = threading.Event()
    s.configure("Validating", s.other.webhook("slow", lambda _: Raw(200 + released.wait()), timeoutSeconds=1))
    code, answer, _ = s.send("POST", MAPS, named("late"))
    released.set()
    s.record.append([code, answer["message"].partition('timeout=1s"')[0]])  # Go has two timers there, with a text each


def reinvocation(s: Stage) -> None:
    hook, pods = s.other.webhook, rule("pods", operation="CREATE")
    s.configure(
        "Mutating",
        hook("again", patching(add("/metadata/labels", {"a": "b"})), pods, reinvocationPolicy="IfNeeded"),
        hook("down", answering(), pods, clientConfig=s.other.nobody, failurePolicy="Ignore"),
        hook("limits", patching(add("/spec/containers/0/resources/limits", {"cpu": "1"})), pods),
        hook("sidecar", patching(add("/spec/containers/-", {"name": "b", "image": "envoy"})), pods),
        hook("last", answering(), pods, reinvocationPolicy="IfNeeded"),
    )
    s.play("POST", PODS, named("mounted", spec={"containers": [CONTAINER]}))
    s.play("POST", PODS, named("unmounted", spec=POD_SPEC))


def mutations(s: Stage) -> None:
    s.given(MAPS, named("owned", data={"a": "1"}))
    opened = s.other.webhook("open", patching(add("/spec/type", "NodePort")), rule("services"))
    s.configure("Mutating", s.other.webhook("adds", patching(add("/data/theirs", "1"))), opened)
    patched = s.play("PATCH", f"{MAPS}/owned", {"data": {"b": "2"}})
    s.record.append([one["fieldsV1"] for one in patched["metadata"]["managedFields"]])
    s.play("DELETE", f"{MAPS}/owned")
    s.play("POST", f"{CORE}/services", named("opened", spec={"ports": [{"port": 80}]}))


def no_lock_out(s: Stage) -> None:
    s.configure("Mutating", s.other.webhook("all", answering(), rule("*/*", group="*"), clientConfig=s.other.nobody))
    s.play("POST", MAPS, named("locked"))
    s.play("DELETE", f"{REGISTRATION}/mutatingwebhookconfigurations/story")


def image_policy(s: Stage) -> None:
    for image in ("noted", "noted", "bad", "mute", "broken"):
        metadata = {"name": "i", "annotations": {"ticket.image-policy.k8s.io/break": "glass", "other": "a"}}
        spec = {**POD_SPEC, "containers": [{"name": "b", "image": image}], "initContainers": [CONTAINER]}
        s.play("POST", f"{PODS}?dryRun=All", {"metadata": metadata, "spec": spec})


def provisioned_namespaces(s: Stage) -> None:
    s.play("POST", "/api/v1/namespaces/fresh/configmaps?dryRun=All", named("a"))
    s.play("POST", "/api/v1/namespaces/fresh/configmaps", named("a"))
    s.play("GET", "/api/v1/namespaces/fresh")
    s.play("POST", "/api/v1/namespaces/No_Name/configmaps", named("a"))


def register(s: Stage, group: str, service: str, port: int, reason: str) -> None:
    way = {"service": {"namespace": "default", "name": service, "port": port}, "caBundle": s.other.ca_bundle}
    s.given(
        API_SERVICES,
        named(
            f"v1.{group}",
            spec={"group": group, "version": "v1", "groupPriorityMinimum": 17750, "versionPriority": 9, **way},
        ),
    )
    s.record.append(
        steady(
            eventually(
                lambda: s.send("GET", f"{API_SERVICES}/v1.{group}")[1], lambda one: reason in str(one.get("status"))
            )
        )
    )


def discovered(s: Stage, group: str) -> list[Object]:
    return [
        one
        for item in s.send("GET", "/apis", Accept=AGGREGATED)[1]["items"]
        if item["metadata"]["name"] == group
        for one in item["versions"]
    ]


def aggregated(s: Stage) -> None:
    def identity(asked: Asked) -> Object:
        told = sorted(
            (name.lower(), value)
            for name, value in asked.headers.items()
            if name.lower().startswith(("x-remote", "auth", "imperson"))
        )
        return {"target": asked.target, "client": asked.client, "headers": told, "body": asked.body}

    root, head = "/apis/zoo.example/v1", {"info": {"title": "zoo", "version": "1"}}
    cats = {
        "name": "cats",
        "singularName": "cat",
        "namespaced": True,
        "kind": "Cat",
        "verbs": ["get", "list"],
        "shortNames": ["c"],
    }
    served = [
        cats,
        *({"name": name, "namespaced": True, "kind": "Sound", "verbs": ["get"]} for name in ("cats/purr", "dogs/bark")),
    ]
    paths = {
        f"{root}/cats": {
            "get": {"responses": {"200": {"description": "OK", "schema": {"$ref": "#/definitions/zoo.Cat"}}}}
        }
    }
    s.other.paths |= {
        root: lambda _: {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": "zoo.example/v1",
            "resources": served,
        },
        f"{root}/cats": identity,
        f"{root}/strays": lambda _: Raw(302, headers={"Location": s.other.url}),
        "/openapi/v2": lambda _: {
            "swagger": "2.0",
            **head,
            "paths": paths,
            "definitions": {"zoo.Cat": {"type": "object"}},
        },
        "/openapi/v3": lambda _: {"paths": {root[1:]: {"serverRelativeURL": f"/openapi/v3{root}"}}},
        f"/openapi/v3{root}": lambda _: {"openapi": "3.0.0", **head, "paths": {}},
    }
    register(s, "zoo.example", SERVICE, s.other.server_port, "Passed")
    s.record.append(eventually(lambda: discovered(s, "zoo.example"), lambda found: "Current" in str(found)))
    s.record.append([one["name"] for one in s.send("GET", "/apis")[1]["groups"]][:5])
    eventually(lambda: root[1:] in s.send("GET", "/openapi/v3")[1]["paths"])
    s.record.append(eventually(lambda: s.send("GET", "/openapi/v2")[1]["definitions"].get("zoo.Cat")))
    for path in (
        "/apis/zoo.example",
        root,
        f"/openapi/v3{root}",
        f"{root}/strays",
        f"{root}/birds",
        "/apis/zoo.example/v2/cats",
    ):
        s.play("GET", path)
    s.play("GET", f"{root}/cats?limit=1", X_Remote_User="another", X_Remote_Group="another")
    s.play(
        "POST",
        f"{root}/cats",
        named("tom"),
        Impersonate_User="jo",
        Impersonate_Group="system:masters",
        Impersonate_Extra_Team="x",
    )
    s.play("GET", f"{root}/cats", Impersonate_User="jo")
    s.send("DELETE", f"{API_SERVICES}/v1.zoo.example")
    eventually(lambda: not discovered(s, "zoo.example") and s.send("GET", f"{root}/cats")[0] == 404)


def unavailable(s: Stage) -> None:
    register(s, "a.example", "missing", 443, "ServiceNotFound")
    register(s, "b.example", "empty", 1, "ServicePortError")
    register(s, "c.example", "empty", 443, "EndpointsNotFound")
    s.given(
        "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
        named("e", {"kubernetes.io/service-name": "empty"}, addressType="IPv4"),
    )
    register(s, "d.example", "empty", 443, "MissingEndpoints")
    register(s, "e.example", SERVICE, s.other.server_port, "FailedDiscoveryCheck")
    s.record.append(eventually(lambda: discovered(s, "a.example")))
    for path in ("/apis/a.example", "/apis/a.example/v1", "/apis/a.example/v1/things"):
        s.play("GET", path)
    s.play(
        "POST",
        API_SERVICES,
        named(
            "v1.local.example",
            spec={"group": "local.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1},
        ),
    )


STORIES = [every_verb, subresources, matching, conditions, answers, ways, reinvocation, mutations, no_lock_out]
STORIES += [image_policy, provisioned_namespaces, aggregated, unavailable]


@pytest.mark.parametrize("story", STORIES)
def test_both_servers_tell_the_same_story(stages: list[Stage], story: Callable[[Stage], None]) -> None:
    for stage in stages:
        stage.record.clear()
        stage.configure("Mutating")
        stage.configure("Validating")
        story(stage)
    differences = []
    for real, ours in zip(*(stage.record for stage in stages), strict=True):
        lines = (json.dumps(one, indent=1, sort_keys=True, ensure_ascii=False).splitlines() for one in (real, ours))
        differences += difflib.unified_diff(*lines, f"real {str(real)[:130]}", "ours", lineterm="", n=1)
    if differences:
        pytest.fail("\n".join(differences), pytrace=False)


def test_a_server_becomes_ready_though_a_webhook_for_everything_is_down(stages: list[Stage], tmp_path: Path) -> None:
    """It cannot write its own endpoint then."""
    ours = stages[-1]
    ours.configure(
        "Mutating", ours.other.webhook("all", answering(), rule("*/*", group="*"), clientConfig=ours.other.nobody)
    )
    with apiserver.running(
        tmp_path, ["--advertise-address=192.0.2.11"], ours.server.etcd, program=apiserver.ours_of_its_release()
    ) as second:
        assert "all.example.com" in second.log()
        assert Stage(second, ours.other).send("DELETE", f"{REGISTRATION}/mutatingwebhookconfigurations/story")[0] == 200
