"""Very deep expressions. The limits and their words are those that kube-apiserver 1.34.3 has shown."""

import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.kube_api import admission_policies, api_in_process, custom_resources
from harness.processes.eventually import eventually_async
from kubette.api.cel import parser, types
from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program, Unusable

CHAIN, NESTING = "max recursion depth exceeded", "expression recursion limit exceeded: 250"
ENVIRONMENT = Environment({"x": types.DYN})
ENDLESS: dict[str, object] = {"n": 7}
ENDLESS["a"] = ENDLESS

SHAPES: dict[str, tuple[Callable[[int], str], int, object, str]] = {
    "sum": (lambda n: "1" + "+1" * n, 250, 251, CHAIN),
    "fields": (lambda n: "x" + ".a" * (n - 1) + ".n", 250, 7, CHAIN),
    "methods": (lambda n: "' a'" + ".trim()" * n, 250, "a", CHAIN),
    "loops": (lambda n: "[1]" + ".map(i, i)" * n, 250, [1], CHAIN),
    "brackets": (lambda n: "(" * n + "1" + ")" * n, 249, 1, NESTING),
    "choices": (lambda n: "false ? 1 : " * n + "2", 249, 2, NESTING),
    "functions": (lambda n: "int(" * n + "1" + ")" * n, 249, 1, NESTING),
    "right operands": (lambda n: "1+(" * n + "1" + ")" * n, 124, 125, NESTING),
    "both": (lambda n: "int(" * 200 + "1" + "+1" * n + ")" * 200, 250, 251, CHAIN),
}


@pytest.fixture(autouse=True)
def _recursion_limit_as_it_was() -> Iterator[None]:
    before = sys.getrecursionlimit()
    yield
    parser.parse.cache_clear()
    sys.setrecursionlimit(before)


@pytest.mark.parametrize("shape", SHAPES)
def test_an_expression_may_be_as_deep_as_upstream_allows_and_no_deeper(shape: str) -> None:
    written, deepest, value, refusal = SHAPES[shape]
    assert Program(written(deepest), ENVIRONMENT).run({"x": ENDLESS})[:2] == (value, None)
    with pytest.raises(Unusable, match=f"^compilation failed: ERROR: <input>:-1:0: {refusal}$"):
        Program(written(deepest + 1), ENVIRONMENT)


def test_a_syntax_error_far_down_is_pointed_at() -> None:
    with pytest.raises(Unusable, match="<input>:1:43: Syntax error: extraneous input '2' expecting '\\)'"):
        Program("(" * 40 + "1 2" + ")" * 40, ENVIRONMENT)


@pytest.mark.slow
async def test_a_definition_with_a_deep_rule_is_estimated_and_enforced(tmp_path: Path) -> None:
    rule = {"rule": "!(" * 240 + "self.size" + " + 1" * 240 + " < 250" + ")" * 240, "message": "too large"}
    schema = {"type": "object", "properties": {"size": {"type": "integer"}}, "x-kubernetes-validations": [rule]}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    spec = {"group": "a.example", "scope": "Cluster", "names": {"plural": "as", "kind": "A"}, "versions": [version]}
    async with api_in_process.serving(tmp_path) as api:
        await admission_policies.create(
            api, custom_resources.CRDS, {"metadata": {"name": "as.a.example"}, "spec": spec}
        )
        small = {"apiVersion": "a.example/v1", "kind": "A", "metadata": {"name": "a"}, "size": 9}
        await eventually_async(lambda: api("POST", "/apis/a.example/v1/as", small), lambda answer: answer.status == 201)
        assert (await api("POST", "/apis/a.example/v1/as", small | {"size": 10})).body["message"].endswith("too large")
