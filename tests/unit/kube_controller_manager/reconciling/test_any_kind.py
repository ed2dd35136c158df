"""The controllers that deal with every kind: garbage collection, namespaces, quotas, migrations and type checks."""

import pytest

from harness.kube_api.control_plane_in_process import HOLD, owned_by
from kubette.apimachinery import meta
from kubette.client.resources import Resource

MIGRATIONS = "storageversionmigrations"


@pytest.mark.slow
def test_garbage_is_what_has_surely_lost_all_its_owners(plane):
    def add(name, *owners, **metadata):
        return plane.create("cm", name, owned_by(*owners, controller=False) | metadata)

    plane.start("garbagecollector")
    add("grandchild", add("child", add("a"), add("b")), **HOLD)
    plane.delete("cm", "a")
    assert [one["name"] for one in meta.owner_references(plane.get("cm", "child"))] == ["b"]
    plane.delete("cm", "b", propagationPolicy="Foreground")
    assert plane.terminating("cm") == ["b", "child", "grandchild"]
    plane.patch("cm", "grandchild", metadata={"finalizers": None})
    assert plane.names("cm") == []

    plane.patch("cm", "hen", metadata=owned_by(add("egg", add("hen"))))
    plane.delete("cm", "hen", propagationPolicy="Foreground")
    assert plane.names("cm") == []

    add("held", **HOLD)
    plane.delete("cm", "held", propagationPolicy="Orphan")
    assert meta.finalizers(plane.get("cm", "held")) == HOLD["finalizers"]
    plane.patch("cm", "held", metadata={"finalizers": None})

    parent = add("parent")
    add("orphan", add("child", parent, finalizers=["orphan"]))
    plane.create("no", "cluster-scoped", owned_by(parent))
    plane.delete("cm", "parent")
    assert plane.names("cm") + plane.names("no") == ["orphan", "cluster-scoped"]

    add("of-widget", plane.create(plane.add_widget_kind()))
    add("of-unknown-kind", parent | {"kind": "Unknown"})
    plane.delete("crd", "widgets.a.test")
    plane.advance(0.5)
    assert plane.names("cm") == ["of-unknown-kind", "orphan"]


def test_a_namespace_loses_its_pods_first_and_says_what_holds_it(plane):
    def problems():
        return [text for text in plane.conditions("ns", detail="message").values() if text.startswith("True")]

    served = [
        {
            "resource": "pods",
            "responseKind": {"kind": "Pod"},
            "scope": "Namespaced",
            "verbs": ["list", "delete", "deletecollection"],
        },
        {
            "resource": "configmaps",
            "responseKind": {"kind": "ConfigMap"},
            "scope": "Namespaced",
            "verbs": ["list", "delete"],
        },
    ]
    plane.canned = {"GET /apis$": {}, "GET /api$": {"items": [{"versions": [{"version": "v1", "resources": served}]}]}}
    plane.create("ns")
    plane.add_pod("web/p", HOLD)
    plane.create("cm", "web/c")
    plane.start("namespace")
    plane.delete("ns")
    plane.advance(5)
    assert problems() == [
        "True Some resources are remaining: pods. has 1 resource instances",
        "True Some content in the namespace has finalizers remaining: example.com/hold in 1 resource instances",
    ]
    plane.patch("po", "web/p", metadata={"finalizers": None})
    plane.refused["configmaps/c"] = 403
    plane.advance(2)
    assert problems() == ["True Failed to delete all resource types, 1 remaining: configmaps: refused"]
    plane.refused = {"GET /api$": 403}
    plane.advance(5)
    assert plane.conditions("ns")["NamespaceDeletionDiscoveryFailure"] == "True DiscoveryFailed"
    plane.recover(15)
    assert plane.names("ns") == ["default"]


def test_a_quota_follows_its_limits_and_the_kinds_that_come_and_go(plane):
    plane.create("cm")
    plane.start("resourcequota", "--resource-quota-sync-period=5s")
    plane.create("quota", spec={"hard": {"count/widgets.a.test": "5"}})
    plane.change("quota", hard={"configmaps": "5"})
    assert plane.status("quota")["used"] == {"configmaps": "1"}
    plane.create(plane.add_widget_kind())
    plane.delete("cm")
    plane.advance(0.4)
    assert plane.status("quota")["used"] == {"configmaps": "0", "count/widgets.a.test": "1"}
    plane.delete("crd", "widgets.a.test")
    plane.advance(2)
    plane.report("quota", used={"configmaps": "4"})
    plane.advance(3)
    assert plane.status("quota")["used"] == {"configmaps": "0", "count/widgets.a.test": "0"}


def test_a_migration_waits_for_its_kind_retries_a_fault_and_ends_at_a_refusal(plane):
    spec = {"resource": {"group": "a.test", "resource": "widgets"}}
    plane.create(MIGRATIONS, spec=spec)
    plane.start("svm")
    plane.stop()
    plane.create(plane.add_widget_kind())
    plane.refused["PATCH /apis/a.test"] = 500
    plane.start("svm")
    assert plane.conditions(MIGRATIONS, detail="message") == {
        "Running": "True The migration is running. 1/1 not yet migrated: refused"
    }
    plane.recover()
    assert "Succeeded" in plane.conditions(MIGRATIONS)
    for code, outcome in [(403, "Failed"), (409, "Succeeded")]:
        plane.refused["PATCH /apis/a.test"] = code
        plane.create(MIGRATIONS, f"m{code}", spec=spec)
        assert list(plane.conditions(MIGRATIONS, f"m{code}")) == ["Running", outcome]
        assert plane.conditions("crd", "widgets.a.test")["StorageMigrating"] == f"False Migration{outcome}"


def test_each_generation_of_a_policy_is_type_checked_against_its_kinds(plane):
    policies = Resource(
        "admissionregistration.k8s.io",
        "v1",
        "validatingadmissionpolicies",
        "ValidatingAdmissionPolicy",
        namespaced=False,
    )
    kind = {"group": "", "version": "v1", "kind": "Service"}
    fields = {"port": {"format": "int-or-string"}, "all": {"type": "array", "items": {"$ref": "#/Spec"}}}
    schemas = {
        "Spec": {"type": "object", "properties": fields},
        "Service": {
            "type": "object",
            "x-kubernetes-group-version-kind": [kind],
            "properties": {"spec": {"allOf": [{"$ref": "#/Spec"}]}},
        },
    }
    plane.canned["/openapi/v3/api/v1"] = {"components": {"schemas": schemas}}
    plane.start("validatingadmissionpolicy-status-controller")
    rule = {
        "apiGroups": ["", "absent.test"],
        "apiVersions": ["v1"],
        "resources": ["services"],
        "operations": ["CREATE"],
    }
    sound = {"expression": "variables.port == 1 && size(object.spec.all) > 0"}
    plane.create(
        policies,
        spec={
            "matchConstraints": {"resourceRules": [rule]},
            "paramKind": {"apiVersion": "v1", "kind": "Service"},
            "variables": [{"name": "port", "expression": "object.spec.port"}],
            "validations": [sound, {"expression": "object.spec.typo == 1", "messageExpression": "string(params.typo)"}],
        },
    )
    warnings = plane.status(policies)["typeChecking"]["expressionWarnings"]
    assert [one["fieldRef"] for one in warnings] == [
        "spec.validations[1].expression",
        "spec.validations[1].messageExpression",
    ]
    assert warnings[0]["warning"].startswith("/v1, Kind=Service: ERROR: <input>:1:12: undefined field 'typo'")
    plane.change(policies, validations=[sound])
    assert plane.status(policies) == {"observedGeneration": 2}  # An apply removes the struct that it has emptied.
    assert len(plane.writes) == 2
