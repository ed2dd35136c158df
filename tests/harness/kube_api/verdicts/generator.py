"""Generates cases from a seed. Cases come in rounds, which share a topic and the generated rules."""

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from harness.kube_api.verdicts import objects
from harness.kube_api.verdicts.case import FINALIZER, NAMESPACE, Case, merged, new, rule
from harness.kube_api.verdicts.objects import AGGREGATION, LABEL, conditions, owned_by
from kubette.apimachinery.objects import Object

_ROUND = 10
_WITH_RULES = ("robot", "guest")
_NODES = ("node", "node", "node-with-rules")
_EVERYBODY = ("admin", "edit", "view", "bootstrap", "anonymous", "nameless-node", *_NODES, *_WITH_RULES)
_UPDATES = ("update", "replace", "stale-update", "json-patch", "merge-patch", "strategic-patch", "apply")
_DELETIONS = ("delete", "delete-by-label", "delete-by-name", "delete-everywhere")
_WAYS = ("get", "list", "list-by-name", *("create",) * 6, "apply", *_UPDATES * 2, *_DELETIONS)
_VERBS = ("get", "list", "create", "update", "patch", "delete", "deletecollection")
_SIGNERS = (objects.KUBELET_SIGNER, "kubernetes.io/kube-apiserver-client", "example.com/own")
_METADATA_CHANGES = (
    {},
    LABEL,
    LABEL,
    {"metadata": {"annotations": {"note": "1"}}},
    {"metadata": {"finalizers": [FINALIZER]}},
    {"metadata": {"finalizers": None}},
    owned_by("Pod", "web"),
    owned_by("Pod", "web", blockOwnerDeletion=True),
    owned_by("Unknown", blockOwnerDeletion=True),
)


class Generator:
    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def __iter__(self) -> Iterator[Case]:
        topics: list[tuple[Callable[[], Case], str]] = [
            *[(self._role, "roles clusterroles")] * 3,
            *[(self._binding, "rolebindings clusterrolebindings")] * 3,
            (self._content, "configmaps secrets deployments replicasets resourcequotas */status"),
            (self._pod, "pods pods/status pods/eviction pods/binding */resize */ephemeralcontainers"),
            (self._mirror_pod, "pods"),
            (self._node, "nodes nodes/status"),
            (self._of_node, "leases csinodes resourceslices volumeattachments */status"),
            (self._claim, "persistentvolumeclaims */status"),
            *[(self._signing_request, "certificatesigningrequests */approval */status")] * 2,
            (self._token, "serviceaccounts/token"),
            (self._policy, "validatingadmissionpolicies validatingadmissionpolicybindings"),
            (self._impersonation, "users groups serviceaccounts"),
            (self._review, "pods"),
        ]
        while True:
            self._random.shuffle(topics)
            for topic, resources in topics:
                rules = [self._rule_for(resources), *self._some(self._special_rules(), 0.2), self._any_rule()]
                local_rules = [self._any_rule(), *self._some([self._rule_for(resources), rule("bind", "*")], 0.15)]
                for _ in range(_ROUND):
                    yield replace(topic(), rules=rules, local_rules=local_rules)

    def _one(self, *choices: Any) -> Any:
        return self._random.choice(choices)

    def _some(self, choices: Sequence[Any], chance: float) -> list[Any]:
        return [one for one in choices if self._random.random() < chance]

    def _who(self, *likely: str) -> str:
        return self._one(*likely) if self._random.random() < 0.8 else self._one(*_EVERYBODY)

    def _rule_for(self, resources: str) -> Object:
        verbs = " ".join(self._some(_VERBS, 0.85)) or "*"
        return rule(verbs, resources, *self._some(["a"], 0.15))

    def _special_rules(self) -> list[Object]:
        """Return rules for the verbs and resources that only guards ask about."""
        return [
            rule("escalate", "roles clusterroles", *self._some(["a", "b"], 0.4)),
            rule(
                "bind", "roles clusterroles", *self._some(["later", "strong"], 0.4), group="rbac.authorization.k8s.io"
            ),
            rule("approve", "signers", self._one(*_SIGNERS, "kubernetes.io/*", "*")),
            rule("sign", "signers", self._one(*_SIGNERS, "kubernetes.io/*", "*")),
            rule("approve sign", "signers"),
            rule("update", self._one("pods/finalizers", "*/finalizers"), *self._some(["web"], 0.3)),
            rule("impersonate", "users serviceaccounts"),
            rule("impersonate", "users groups uids userextras/scopes", *self._some(["view", "blue"], 0.3)),
            rule("request-serviceaccounts-token-audience", self._one("other", "*")),
            rule("get list", "secrets configmaps"),
            rule(self._one("get", "get list", "*"), "*"),
            self._url_rule(),
        ]

    def _any_rule(self) -> Object:
        verbs = self._one("get", "get", "get list", "delete get get", "*")
        resources = self._one("configmaps", "secrets configmaps", "pods/status", "*/status", "pods/*", "nodes", "*")
        return rule(verbs, resources, *self._some(["a", "b", "*"], 0.15), group=self._one("", "", "", "apps", "*"))

    def _url_rule(self) -> Object:
        return {
            "verbs": self._one(["get"], ["get", "post"], ["*"]),
            "nonResourceURLs": [self._one("/logs/a", "/logs/*", "/logs/**", "*")],
        }

    def _write(self, who: str, target: Object, *changes: Object, subresource: str = "") -> Case:
        """Cross an object with a way to write it, a state and a change."""
        way = self._one(*_UPDATES) if subresource else self._one(*_WAYS)
        missing = {"create": 20, "apply": 4}.get(way, 1)
        (state,) = self._random.choices(("exists", "deleting", "missing"), (4, 1, missing))
        change = self._one(*changes) if changes and self._random.random() < 0.55 else self._one(*_METADATA_CHANGES)
        return Case(who, way, target, change, state, subresource, self._one("", "", "", "", "dryRun=All"))

    def _role(self) -> Case:
        name = self._one("a", "a", "b")
        rules = self._some([self._any_rule(), self._any_rule()], 0.4)
        changes = [{"rules": [self._any_rule()]}, {"rules": []}, {"rules": [self._url_rule()]}]
        if self._one(True, False):
            return self._write(self._who("admin", *_WITH_RULES), new("Role", name, rules=rules), *changes)
        role = new("ClusterRole", name, rules=rules, **self._one({}, {}, {}, AGGREGATION))
        return self._write(self._who(*_WITH_RULES), role, *changes, AGGREGATION, {"aggregationRule": None})

    def _binding(self) -> Case:
        kind = self._one("RoleBinding", "RoleBinding", "ClusterRoleBinding")
        reference = ("ClusterRole", self._one("view", "strong", "later", "system:basic-user", "system:discovery"))
        who = self._who(*_WITH_RULES)
        if kind == "RoleBinding":
            reference = self._one(reference, ("Role", self._one("reader", "reader", "later")))
            who = self._one(who, "admin")
        odd = self._one(
            {"kind": "Role"}, {"kind": "Odd"}, {"name": ""}, {"name": "a/b"}, {"name": "strong"}, {"apiGroup": "odd"}
        )
        changes = [{"subjects": [objects.user("third")]}, {"subjects": []}, {"roleRef": odd}]
        return self._write(who, objects.binding(kind, *reference), *changes)

    def _content(self) -> Case:
        who = self._who("admin", "edit", "edit", "view", "node", *_WITH_RULES)
        kind = self._one("ConfigMap", "Secret", "Deployment", "ReplicaSet", "other")
        if kind == "other":
            return self._write(
                who, new(self._one("Endpoints", "ResourceQuota", "PodDisruptionBudget", "ServiceAccount"))
            )
        if kind in ("Deployment", "ReplicaSet"):
            spec = {"selector": {"matchLabels": {"team": "blue"}}, "template": LABEL | {"spec": objects.pod()["spec"]}}
            return self._write(
                who, new(kind, spec=spec), {"spec": {"replicas": 2}}, subresource=self._one("", "status")
            )
        target = new(kind, self._one("a", "b", "of-volume"), **self._one({}, *_METADATA_CHANGES[-3:]))
        return self._write(who, target, {"data": {"key": "AAAA"}})

    def _pod(self) -> Case:
        who = self._who(*_NODES, "edit", "robot")
        claims = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
        pod = objects.pod(nodeName=self._one("a", "a", "b"), resourceClaims=claims)
        claimed = {"status": {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "other"}]}}
        subresource = self._one(
            "", "", "status", "status", "status", "eviction", "binding", "resize", "ephemeralcontainers"
        )
        case = self._write(who, pod, {"status": {"phase": "Running"}}, claimed, subresource=subresource)
        if subresource == "eviction":
            return replace(
                case, way="create", change={"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}}
            )
        if subresource == "binding":
            return replace(case, way="create", change={"metadata": {"name": "a"}, "target": {"name": "a"}})
        return case

    def _mirror_pod(self) -> Case:
        source = self._one(
            {"emptyDir": {}},
            {"secret": {"secretName": "a"}},
            {"configMap": {"name": "a"}},
            {"csi": {"driver": "example.com"}},
            {"persistentVolumeClaim": {"claimName": "a"}},
            {"ephemeral": {"volumeClaimTemplate": {"spec": objects.CLAIM_SPEC}}},
            {"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
        )
        volume = {"spec": {"volumes": [source | {"name": "data"}]}}
        spec = self._one(
            {"nodeName": "b"},
            {"serviceAccountName": "web"},
            {"resourceClaims": [{"name": "a", "resourceClaimName": "a"}]},
        )
        owner = self._one(
            {"uid": "other"}, {"controller": False}, {"blockOwnerDeletion": True}, {"apiVersion": "v2"}, {"name": "b"}
        )
        change = self._one(
            {},
            {},
            volume,
            volume,
            {"spec": spec},
            owned_by("Node", **{"controller": True} | owner),
            {"metadata": {"ownerReferences": None}},
        )
        way = self._one("create", "create", "create", "apply")
        return Case(
            self._who(*_NODES), way, objects.mirror_pod(), change, "missing", beside=self._some([new("Node")], 0.9)
        )

    def _node(self) -> Case:
        label = self._one(
            "kubernetes.io/os",
            "node-role.kubernetes.io/a",
            "node-restriction.kubernetes.io/a",
            "a.node.kubernetes.io/a",
            "k8s.io/a",
        )
        source = {"configMap": {"namespace": NAMESPACE, "name": "a", "kubeletConfigKey": "a"}}
        changes = [
            {"metadata": {"labels": {label: "1"}}},
            {"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}},
            {"spec": {"configSource": source}},
            {"spec": {"unschedulable": True}},
        ]
        node = new("Node", self._one("a", "a", "a", "b"))
        return self._write(self._who(*_NODES), node, *changes, subresource=self._one("", "", "status"))

    def _of_node(self) -> Case:
        node = self._one("a", "a", "b")
        pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
        target = self._one(
            new("Lease", node, metadata={"namespace": self._one("kube-node-lease", "kube-node-lease", NAMESPACE)}),
            new("CSINode", node, spec={"drivers": [{"name": "example.com", "nodeID": node}]}),
            new("ResourceSlice", spec={"driver": "example.com", "nodeName": node, "pool": pool}),
            new(
                "VolumeAttachment",
                spec={"attacher": "example.com", "nodeName": node, "source": {"persistentVolumeName": "data"}},
            ),
        )
        subresource = self._one("", "status") if target["kind"] == "VolumeAttachment" else ""
        return self._write(self._who(*_NODES), target, subresource=subresource)

    def _claim(self) -> Case:
        claim = new("PersistentVolumeClaim", self._one("a", "a", "a", "b"), spec=objects.CLAIM_SPEC)
        changes = [{"status": {"capacity": {"storage": "2Gi"}}}, {"status": {"phase": "Lost"}}, conditions("Resizing")]
        return self._write(self._who(*_NODES), claim, *changes, subresource=self._one("", "status", "status"))

    def _signing_request(self) -> Case:
        names = self._random.sample(["system:node:a", "system:node:b"], self._one(1, 1, 2))
        signer = self._one(*_SIGNERS)
        request = objects.signing_request(*names, signer=signer)
        if self._one(True, False, False):
            odd = self._one(
                objects.signing_request(*names, signer=signer, group="system:masters"),
                objects.signing_request(*names, signer=signer, is_forged=True),
            )
            return Case(self._who("node", "bootstrap"), "create", self._one(request, request, odd), state="missing")
        request = merged(request, self._one({}, {}, conditions("Approved")))
        changes = [conditions("Approved"), conditions("Denied"), conditions("Failed"), conditions("Failed", "Approved")]
        return self._write(self._who(*_WITH_RULES), request, *changes, subresource=self._one("", "approval", "status"))

    def _token(self) -> Case:
        bound = self._one(
            *[("Pod", "web")] * 4,
            ("Pod", "bare"),
            ("Pod", "elsewhere"),
            ("Pod", "gone"),
            ("Pod", ""),
            ("Secret", "web"),
            ("Node", "a"),
            ("ConfigMap", "a"),
        )
        odd = self._one(*[{}] * 8, {"uid": ""}, {"uid": "other"}, {"apiVersion": ""}, {"apiVersion": "apps/v1"})
        request = objects.token_for(*bound, *self._some(["vault", "other"], 0.2), **odd)
        change = self._one(
            *[{}] * 12,
            {"spec": {"boundObjectRef": None}},
            {"spec": {"expirationSeconds": 60}},
            {"metadata": {self._one("name", "namespace", "uid"): "other"}},
        )
        account = new("ServiceAccount", self._one(*["web"] * 8, "default", "gone"))
        beside = self._some(
            [new("Node"), new("PersistentVolumeClaim", spec=objects.CLAIM_SPEC | {"volumeName": "data"})], 0.5
        )
        return Case(
            self._who(*_NODES, "edit", "robot"),
            "create",
            account,
            merged(request, change),
            "permanent",
            "token",
            beside=beside,
        )

    def _policy(self) -> Case:
        who = self._who(*_WITH_RULES)
        if self._one(True, False):
            policy = objects.policy("a", self._one("", "Secret", "Unknown"))
            return self._write(
                who,
                policy,
                {"spec": {"paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}}},
                {"spec": {"paramKind": None}},
            )
        reference = self._one({}, {"name": "a"}, {"name": "a", "namespace": NAMESPACE}, {"selector": {}})
        binding = objects.policy_binding(self._one("with-secret", "with-unknown", "plain", "gone"), **reference)
        return self._write(
            who, binding, {"spec": {"policyName": "with-secret"}}, {"spec": {"validationActions": ["Warn"]}}
        )

    def _impersonation(self) -> Case:
        account = "system:serviceaccount:" + self._one("team:web", "team:web", "other:web", "team:Web", "team:web:1")
        name = self._one(account, account, account, "view", "guest", "system:anonymous", "<é>")
        group = self._one("blue", "system:masters", "system:authenticated", "system:unauthenticated")
        more = [("Impersonate-Group", group), ("Impersonate-Uid", "1"), ("Impersonate-Extra-Scopes", "blue")]
        headers = [("Impersonate-User", name), *self._some(more, 0.25)]
        return Case(self._who("robot", "robot", "edit"), "create", new("SelfSubjectReview", ""), headers=headers)

    def _review(self) -> Case:
        attributes = {
            "verb": self._one(*_VERBS),
            "resource": self._one(
                "pods", "secrets", "configmaps", "nodes", "persistentvolumes", "serviceaccounts", "events", "*"
            ),
            "subresource": self._one("", "", "status", "*"),
            "namespace": self._one("", NAMESPACE, NAMESPACE),
            "name": self._one("", "a", "web", "data", "of-volume"),
        }
        url = {"verb": self._one("get", "post"), "path": self._one("/logs/a", "/logs", "/healthz")}
        access = self._one(
            {"resourceAttributes": attributes}, {"resourceAttributes": attributes}, {"nonResourceAttributes": url}
        )
        reviews = [new("SelfSubjectAccessReview", "", spec=access)] * 4
        return Case(
            self._one(*_EVERYBODY),
            "create",
            self._one(*reviews, new("SelfSubjectRulesReview", "", spec={"namespace": NAMESPACE})),
        )
