"""What the cases in `cases/cel/` cannot show: changed policies, audits, newer releases, budgets and imports."""

import json
import re
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.admission_policies import CONFIG_MAPS, DRY, Policies, config_map
from harness.processes.eventually import eventually_async
from kubette.kube_apiserver.expressions.schema_rules import Rules

pytestmark = pytest.mark.slow


async def test_a_policy_follows_its_changes_and_ends_with_its_binding(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path) as api:
        policies, write = Policies(api), partial(api, "POST", CONFIG_MAPS, config_map("a"), query=DRY)
        await policies.wait_in_force("a")
        change = {"spec": {"validations": [{"expression": "1 > 2"}]}}
        await api("PATCH", f"{policies.policy('a', {})[0]}/a", change, content_type="application/merge-patch+json")
        await eventually_async(write, lambda answer: answer.body["message"].endswith("failed expression: 1 > 2"))
        assert (await api("DELETE", f"{policies.binding('a', {})[0]}/a")).status == 200
        await eventually_async(write, lambda answer: answer.status == 201)


async def test_an_audited_failure_is_let_pass_recorded_and_counted(tmp_path: Path) -> None:
    (tmp_path / "policy").write_text("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}")
    async with api_in_process.serving(
        tmp_path, [f"--audit-policy-file={tmp_path}/policy", f"--audit-log-path={tmp_path}/log"]
    ) as api:
        annotations = [
            {"key": "colour", "valueExpression": "string(object.data.colour)"},
            {"key": "nothing", "valueExpression": "null"},
        ]
        spec = {
            "validations": [{"expression": "true"}, {"expression": "false", "message": "no"}],
            "auditAnnotations": annotations,
        }
        await Policies(api).enact("a", spec, {"validationActions": ["Audit"]})
        await Policies(api).wait_in_force("b")
        assert (await api("POST", CONFIG_MAPS, config_map("a", colour="red"))).status == 201
        noted = json.loads((tmp_path / "log").read_text().splitlines()[-1])["annotations"]
        counted = (await api("GET", "/metrics")).body
    assert {key: value for key, value in noted.items() if key.startswith("a/")} == {"a/colour": "red"}
    assert json.loads(noted["validation.policy.admission.k8s.io/validation_failure"]) == [
        {"message": "no", "policy": "a", "binding": "a", "expressionIndex": 1, "validationActions": ["Audit"]}
    ]
    assert re.search(
        r'apiserver_validating_admission_policy_check_total\{.*enforcement_action="audit".*\} 1\n', counted
    )


def test_from_1_35_on_a_broken_rule_shows_a_scalar_and_nothing_larger() -> None:
    broken = {"x-kubernetes-validations": [{"rule": "false", "message": "no"}]}
    rules = Rules({"type": "object", "properties": {"a": {"type": "integer", **broken}}, **broken}, minor=35)
    assert list(map(str, rules.validate({"a": 7}))) == ["<nil>: Invalid value: no", "a: Invalid value: 7: no"]


def test_the_rules_of_one_object_share_a_budget() -> None:
    rules = Rules(
        {"type": "array", "items": {"type": "string", "x-kubernetes-validations": [{"rule": "self.contains(self)"}]}}
    )
    (error,) = rules.validate(["a" * 9000] * 20, path="texts")  # 810,002 each
    assert (error.field, "running out of cost budget" in error.detail) == ("texts[12]", True)


@pytest.mark.more
def test_a_server_without_expressions_does_not_load_the_language(tmp_path: Path) -> None:
    script = f"""
import asyncio, pathlib, sys
from harness.kube_api import api_in_process
async def write():
    async with api_in_process.serving(pathlib.Path({str(tmp_path)!r})):
        print([name for name in sys.modules if name.startswith(("kubette.api.cel", "re2"))])
asyncio.run(write())
"""
    assert subprocess.check_output([sys.executable, "-c", script], cwd=Path(__file__).parents[2], text=True) == "[]\n"
