"""Questions about CEL that any API server can be asked. `cel_cases/` has them with the answers of the real one, a file
for each function here.

A case is a mapping; its `answer` is written by `scripts/test --long tests/component/test_cel_upstream.py --rewrite`.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import yaml

from harness.kube_api.api_in_process import Answer
from harness.processes.eventually import eventually_async

Api = Callable[..., Awaitable[Answer]]
Case = dict[str, Any]

FOLDER = Path(__file__).parent / "cel_cases"
GROUP = "admissionregistration.k8s.io"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DRY = {"dryRun": "All"}
_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


def load(name: str) -> Any:
    return yaml.load((FOLDER / f"{name}.yaml").read_text(), yaml.CSafeLoader)


def save(name: str, cases: list[Case]) -> None:
    """A line for each key."""

    def line(key: str, value: Any) -> str:
        return yaml.dump(
            {key: value}, Dumper=_Dumper, default_flow_style=True, width=10**6, allow_unicode=True, sort_keys=False
        ).strip()[1:-1]

    (FOLDER / f"{name}.yaml").write_text(
        "".join("- " + "\n  ".join(line(*entry) for entry in case.items()) + "\n" for case in cases)
    )


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True

    def choose_scalar_style(self) -> str:
        return super().choose_scalar_style() and '"'


def differences(cases: list[Case], answers: list[Any]) -> str:
    found = [
        ({key: one for key, one in case.items() if key != "answer"}, case.get("answer"), said)
        for case, said in zip(cases, answers, strict=True)
    ]
    return "\n".join(
        f"{question}\n  recorded: {wanted!r}\n  answered: {said!r}"
        for question, wanted, said in found
        if said != wanted
    )


def needs_a_server(case: Case) -> bool:
    return re.search(r"request|authorizer|namespaceObject|variables|object\.metadata", case["cel"]) is not None


async def create(api: Api, path: str, obj: Case) -> None:
    answer = await api("POST", path, obj)
    assert answer.status in (201, 409), answer.body


def config_map(name: str, **data: str) -> Case:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def _causes(answer: Answer) -> list[str]:
    if answer.status < 300:
        return []
    assert answer.status == 422, answer.body
    return [
        re.sub(r"selfType\d+", "selfType", f"{one['field']}: {one['message']}")
        for one in answer.body["details"]["causes"]
    ]


class Policies:
    """Of one kind, "Validating" or "Mutating"."""

    def __init__(self, api: Api, kind: str = "Validating", version: str = "v1") -> None:
        self._api, self._kind, self._version = api, kind, version

    def policy(self, name: str, spec: Case) -> tuple[str, Case]:
        rule = {
            "apiGroups": ["*"],
            "apiVersions": ["*"],
            "operations": ["*"],
            "resources": ["*/*"],
            "resourceNames": [name],
        }
        usual = {"matchConstraints": {"resourceRules": [rule]}} | (
            {"reinvocationPolicy": "Never"} if self._kind == "Mutating" else {}
        )
        return self._object("Policy", "policies", name, usual | spec)

    def binding(self, name: str, spec: Case) -> tuple[str, Case]:
        usual = {"policyName": name} | ({"validationActions": ["Deny"]} if self._kind == "Validating" else {})
        return self._object("PolicyBinding", "policybindings", name, usual | spec)

    def _object(self, kind: str, resource: str, name: str, spec: Case) -> tuple[str, Case]:
        obj = {
            "apiVersion": f"{GROUP}/{self._version}",
            "kind": f"{self._kind}Admission{kind}",
            "metadata": {"name": name},
            "spec": spec,
        }
        return f"/apis/{GROUP}/{self._version}/{self._kind.lower()}admission{resource}", obj

    async def enact(self, name: str, spec: Case, binding: Case | None = None) -> None:
        await create(self._api, *self.policy(name, spec))
        await create(self._api, *self.binding(name, binding or {}))

    async def wait_in_force(self, name: str) -> None:
        """When the newest policy refuses, all before it are known."""
        patch = {"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'remove', path: '/absent'}]"}}
        await self.enact(
            name, {"mutations": [patch]} if self._kind == "Mutating" else {"validations": [{"expression": "false"}]}
        )
        await eventually_async(
            lambda: self._api("POST", CONFIG_MAPS, config_map(name), query=DRY),
            lambda answer: answer.status in (403, 422),
        )


async def expressions(api: Api, cases: list[Case]) -> list[str]:
    """The value of each `cel` as a literal, or why it has none."""
    policies, answers = Policies(api), {}
    batches = {f"values-{start}": range(start, min(start + 25, len(cases))) for start in range(0, len(cases), 25)}
    for name, batch in batches.items():
        variables = {at: {"name": f"v{at}", "expression": cases[at]["cel"]} for at in batch}
        draft = policies.policy(name, {"variables": list(variables.values()), "validations": [{"expression": "true"}]})
        for cause in _causes(await api("POST", *draft, query=DRY)):
            at = batch[int(re.findall(r"\d+", cause)[0])]
            answers[at] = re.sub(r"\n \| .*|ERROR: <input>:", "", cause.partition(" failed: ")[2])
            del variables[at]
        telling = [
            {
                "expression": f"object.data.asked != '{at}' || dyn(variables.v{at}) == '-'",
                "messageExpression": f"'%s'.format([[dyn(variables.v{at})]])",
            }
            for at in variables
        ]
        await policies.enact(
            name, {"variables": list(variables.values()), "validations": [*telling, {"expression": "true"}]}
        )
    await policies.wait_in_force("values")
    for name, at in [(name, at) for name, batch in batches.items() for at in batch if at not in answers]:
        said = (
            (await api("POST", CONFIG_MAPS, config_map(name, asked=str(at), text="abc"), query=DRY))
            .body["message"]
            .partition("request: ")[2]
        )
        answers[at] = said[1:-1] if said.startswith("[") else f"error: {said.partition('fails to evaluate: ')[2]}"
    return [answers[at] for at in range(len(cases))]


async def costs(api: Api, cases: list[Case]) -> list[int]:
    """What a run of each `cel` costs, found by how much more it takes to reach the limit of a million."""
    policies, answers = Policies(api), []
    for at, case in enumerate(cases):
        padded = f"object.data.a.contains(object.data.b) && object.data.c.startsWith('') && ({case['cel']})"
        await policies.enact(f"cost-{at}", {"validations": [{"expression": padded}]})
    await policies.wait_in_force("costs")
    for at in range(len(cases)):
        low, high = 0, 255
        while low < high:
            room = (low + high) // 2
            obj = config_map(
                f"cost-{at}",
                a="a" * 10_000,
                b="a" * 9_990,
                c="c" * 10 * (991 - room),
                text="some text of thirty-two letters.",
            )
            is_exceeded = "cost limit" in (await api("POST", CONFIG_MAPS, obj, query=DRY)).body.get("message", "")
            low, high = (room + 1, high) if is_exceeded else (low, room)
        answers.append(low)
    return answers


def definition(plural: str, properties: Case) -> Case:
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": properties}},
    }
    spec = {
        "group": "cel.example",
        "scope": "Cluster",
        "names": {"plural": plural, "kind": plural.capitalize()[:-1]},
        "versions": [version],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.cel.example"},
        "spec": spec,
    }


async def estimates(api: Api, cases: list[Case]) -> list[str]:
    """The worst cost of each `cel` over the schema `sample`, as the refusals of longer and longer lists of it give it
    away.
    """
    answers, sample = [], load("given")["sample"]
    for case in cases:
        used = {name: one for name, one in sample.items() if name in case["cel"]}
        item = {"type": "object", "properties": used, "x-kubernetes-validations": [{"rule": case["cel"]}]}
        lists = {
            f"times{10**power}": {"type": "array", "maxItems": 10**power, "items": item} for power in (0, 2, 4, 5, 6, 7)
        }
        said = "\n".join(_causes(await api("POST", DEFINITIONS, definition("estimates", lists), query=DRY)))
        assert "compilation" not in said, said
        factors = sorted(
            (int(times), float(factor))
            for times, factor in re.findall(r"times(\d+).*rule cost exceeds budget by factor of ([\d.]+)x", said)
        )
        answers.append(
            f"{factors[-1][1] * 10**7 / factors[-1][0]:.0f}" if factors else "unbounded" if said else "at most 1"
        )
    return answers


async def rules(api: Api, cases: list[Case]) -> list[list[str]]:
    """What is said of a `schema` with rules; where there is a `value`, of that, which may be written over an `old` one
    that is older than the rules.
    """
    path, served = (
        "/apis/cel.example/v1/things",
        {f"f{at}": case["schema"] for at, case in enumerate(cases) if "value" in case},
    )

    def thing(at: int, **fields: Any) -> Case:
        return {"apiVersion": "cel.example/v1", "kind": "Thing", "metadata": {"name": f"t{at}"}, **fields}

    await create(
        api,
        DEFINITIONS,
        definition("things", {name: {"x-kubernetes-preserve-unknown-fields": True} for name in served}),
    )
    await eventually_async(lambda: api("GET", path), lambda answer: answer.status == 200)
    await asyncio.gather(
        *(create(api, path, thing(at, **{f"f{at}": case["old"]})) for at, case in enumerate(cases) if "old" in case)
    )
    strict = definition("things", {**served, "canary": {"type": "string"}})
    assert (
        _causes(
            await api("PATCH", f"{DEFINITIONS}/things.cel.example", strict, content_type="application/merge-patch+json")
        )
        == []
    )
    await eventually_async(
        lambda: api("POST", path, thing(-1, canary=1), query=DRY), lambda answer: answer.status == 422
    )

    async def ask(at: int, case: Case) -> list[str]:
        if "value" not in case:
            answer = await api("POST", DEFINITIONS, definition("drafts", {"f": case["schema"]}), query=DRY)
        elif "old" in case:
            change = [{"op": "replace", "path": f"/f{at}", "value": case["value"]}]
            answer = await api("PATCH", f"{path}/t{at}", change, content_type="application/json-patch+json", query=DRY)
        else:
            answer = await api("POST", path, thing(at, **{f"f{at}": case["value"]}), query=DRY)
        # ours sends no warnings with a refusal
        said = _causes(answer) or [f"warning: {one}" for one in answer.warnings]
        return sorted(re.sub(rf"\bf{at}\b|spec.validation.openAPIV3Schema.properties\[f\]", "f", one) for one in said)

    return [await ask(at, case) for at, case in enumerate(cases)]


async def device_selectors(api: Api, cases: list[Case]) -> list[list[str]]:
    head = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "a"}}
    classes = [head | {"spec": {"selectors": [{"cel": {"expression": case["cel"]}}]}} for case in cases]
    return [_causes(await api("POST", "/apis/resource.k8s.io/v1/deviceclasses", one, query=DRY)) for one in classes]


async def type_checking(api: Api, cases: list[Case]) -> list[Any]:
    """The status that the controller manager gives to a `policy`."""
    await create(api, *load("given")["objects"][0])
    await eventually_async(lambda: api("GET", "/openapi/v3"), lambda answer: "apis/cel.example/v1" in str(answer.body))
    answers = []
    for at, case in enumerate(cases):
        path, policy = Policies(api).policy(f"typed-{at}", case["policy"])
        await create(api, path, policy)
        answers.append(
            (
                await eventually_async(
                    lambda: api("GET", f"{path}/typed-{at}"), lambda answer: answer.body.get("status")
                )
            ).body["status"]
        )
    return answers


async def validating(api: Api, cases: list[Case]) -> list[Any]:
    return await _admissions(api, Policies(api), "validated", cases)


async def mutating(api: Api, cases: list[Case]) -> list[Any]:
    is_stable = (await api("GET", f"/apis/{GROUP}/v1/mutatingadmissionpolicies")).status == 200
    return await _admissions(api, Policies(api, "Mutating", "v1" if is_stable else "v1beta1"), "mutated", cases)


async def _admissions(api: Api, policies: Policies, prefix: str, cases: list[Case]) -> list[Any]:
    """A `policy` and its `binding`, written `by` somebody, are refused; or else their `rows` are printed, or a
    `request` is sent, of whose answer a part is `shown`.
    """
    given, answers = load("given"), {}
    for path, obj in given["objects"]:
        await eventually_async(lambda: api("POST", path, obj), lambda answer: answer.status in (201, 409))
    for at, case in enumerate(cases):
        name, request = f"{prefix}-{at}", given["requests"][case.get("request", "config map")]
        if "method" in request:
            await create(api, request["path"], _named(request["object"], name))
        headers = {"Accept": _TABLE, **({"Impersonate-User": case["by"]} if "by" in case else {})}
        binding = yaml.safe_load(yaml.safe_dump(case.get("binding", {})).replace("NAME", name))
        written = [
            await api("POST", *one, **headers)
            for one in (policies.policy(name, case["policy"]), policies.binding(name, binding))
        ]
        if refusals := [cause for one in written for cause in _causes(one)]:
            answers[at] = refusals
        elif "rows" in case:
            answers[at] = [
                {
                    column["name"]: cell
                    for column, cell in zip(
                        one.body["columnDefinitions"][1:-1], one.body["rows"][0]["cells"][1:-1], strict=True
                    )
                }
                for one in written
            ]
    await policies.wait_in_force(prefix)
    for at, case in enumerate(cases):
        if at not in answers:
            request = given["requests"][case.get("request", "config map")]
            answer = await eventually_async(
                lambda: _send(api, request, f"{prefix}-{at}"),
                lambda one: one.status != 503 and "not yet synced" not in str(one.body),
            )
            answers[at] = _outcome(answer, case.get("shown", ""))
    return [yaml.safe_load(yaml.safe_dump(answers[at]).replace(f"{prefix}-{at}", "NAME")) for at in range(len(cases))]


def _named(obj: Case, name: str) -> Case:
    return obj | {"metadata": obj.get("metadata", {}) | {"name": name}}


async def _send(api: Api, request: Case, name: str) -> Answer:
    if "method" not in request:
        return await api("POST", request["path"], _named(request["object"], name), query=DRY)
    path = f"{request['path']}/{name}{request.get('subresource', '')}"
    return await api(
        request["method"], path, request.get("patch"), content_type="application/merge-patch+json", query=DRY
    )


def _outcome(answer: Answer, shown: str) -> list[Any]:
    if answer.status >= 300:
        body = answer.body
        return [answer.status, body.get("reason"), body["message"], *([body["details"]] if shown == "details" else [])]
    part = answer.body
    for step in shown.split():
        part = [one.get(step) for one in part] if isinstance(part, list) else part.get(step)
    return [answer.status, *answer.warnings, *([part] if shown else [])]


OF_THE_SERVER_ALONE = (expressions, costs, estimates, rules, device_selectors, validating, mutating)
