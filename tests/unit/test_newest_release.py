"""Every table that depends on the release has been brought up to the newest one. HACKING.md has the steps."""

import re
from pathlib import Path

import pytest

from harness.kube_api import api_in_process
from kubette.api import releases
from kubette.api.kinds import KindTable
from kubette.apimachinery import schema, schema_changes
from kubette.component_base import version

ROOT = Path(__file__).parents[2]
NEWEST = releases.NEWEST_MINOR
# Each table, and the place in upstream's source that it follows.
TABLES = {
    "api/cel/library/table.py": "apiserver/pkg/cel/environment/base.go",
    "api/changes.py": "CHANGELOG",
    "api/default_roles.txt": "plugin/pkg/auth/authorizer/rbac/bootstrappolicy",
    "api/kinds.py": "api/discovery",
    "apimachinery/newer_go_structs.json": "kube-apiserver, with scripts/judge-api --write-structs",
    "component_base/upstream/flags.txt": "each program's --help",
    "component_base/upstream/gates.txt": "test/compatibility_lifecycle/reference/versioned_feature_list.yaml",
    "kube_apiserver/admission/pod_security/checks.py": "pod-security-admission/policy",
    "kube_apiserver/bootstrap/flow_control.py": "apiserver/pkg/apis/flowcontrol/bootstrap",
    "kube_apiserver/catalogue/enumerations.py": "a running server's /openapi/v2",
    "kube_apiserver/kinds/shared/declared.txt": "the files zz_generated.validations.go",
    "kube_scheduler/config_fields.py": "kube-scheduler/config/v1/types.go",
    "kube_scheduler/profiles.py": "pkg/scheduler/apis/config/v1/default_plugins.go",
    "kubeadm/configuration/feature_gates.py": "cmd/kubeadm/app/features",
    "kubeadm/configuration/schemas.py": "cmd/kubeadm/app/apis/kubeadm",
    "kubelet/decisions/sysctls.py": "pkg/kubelet/sysctl/safe_sysctls.go",
    "kubelet/node/node_status.py": "component-helpers/nodedeclaredfeatures/features",
    "program_options/kube_apiserver/admission_names.py": "pkg/kubeapiserver/options/plugins.go",
    "program_options/kube_apiserver/runtime_config.py": "the files install.go in pkg/apis",
    "program_options/kube_controller_manager/controllers.py": "cmd/kube-controller-manager/names",
    "program_options/kubelet/config_fields.py": "kubelet/config/v1beta1/types.go",
}


@pytest.mark.parametrize(("table", "source"), TABLES.items())
def test_the_table_names_the_newest_release(table, source):
    assert re.search(rf"\b{NEWEST}\b", (ROOT / "components/kubette" / table).read_text()), (
        f"compare {table} with {source}. If nothing has changed, let a comment say that it holds up to 1.{NEWEST}"
    )


def test_every_release_has_a_schema_for_each_of_its_kinds():
    assert releases.latest().line == schema.NEWEST_LINE
    for minor in (NEWEST - 1, NEWEST):
        schemas = schema.Schemas.load(f"v1.{minor}")
        assert [kind.kind for kind in KindTable(minor).kinds if schemas.for_gvk(*kind.gvk) is None] == []


def test_the_manual_says_how_far_the_newest_release_and_the_default_are_compared():
    rows = re.findall(r"^\| 1\.(\d+)(, the default)? \|", (ROOT / "docs/conformance.md").read_text(), re.MULTILINE)
    assert [int(minor) for minor, _ in rows] == list(range(releases.OLDEST_MINOR, NEWEST + 1))
    assert [int(minor) for minor, mark in rows if mark] == [releases.parse(version.DEFAULT_VERSION).minor]


def test_a_newer_schema_has_the_changed_facts_and_no_prose():
    text = {"type": ["string", "null"], "description": "Old words."}
    old = {"Gone": {}, "Pod": {"properties": {"kept": text, "dropped": text}}}
    fields = {"kept": {"type": "string", "description": "New words."}, "added": {"$ref": "#/definitions/New"}}
    new = {"New": {"type": "object", "description": "More words."}, "Pod": {"properties": fields}}
    assert schema_changes.changes(old, new) == {
        "Gone": None,
        "New": {"type": "object"},
        "Pod": {"properties": {"dropped": None, "added": {"$ref": "#/$defs/New"}}},
    }


@pytest.mark.parametrize(("release", "is_new"), [("v1.37.4", False), ("v1.38.0", True)])
async def test_kubectl_can_explain_a_releases_fields_and_values(release, is_new, tmp_path, monkeypatch):
    monkeypatch.setenv(version.VARIABLE, release)
    async with api_in_process.serving(tmp_path) as api:
        found = (await api("GET", "/openapi/v3/apis/apps/v1")).body["components"]["schemas"]
    strategies = found["io.k8s.api.apps.v1.StatefulSetUpdateStrategy"]["properties"]["type"]["enum"]
    fields = found["io.k8s.api.core.v1.PodSpec"]["properties"]
    assert ("Recreate" in strategies, "podNetwork" in fields) == (is_new, is_new)
    assert "description" in fields["hostname"]
