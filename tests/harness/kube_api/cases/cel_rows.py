"""The rows about CEL. No request evaluates an expression, so the first three find out through policies and rules.

    cel EXPRESSION       Shows the value as a literal, or why there is none. `object` is a ConfigMap.
    cost EXPRESSION      Shows what one run costs.
    estimate EXPRESSION  Shows the worst cost that the server expects, if `self` has the fields of the schema `$self`.

An expression is taken as it is, without variables or alternatives. Rows of the same word that follow each other are
sent together, because upstream's server takes a second to see a new policy.

    validating SPEC      Creates a policy for the objects that are called `$name`, which is new for each policy. So does
                         `mutating`. Only a refusal is shown, unless the row begins with `print`.
    bind SPEC            Creates a binding of the last policy in the same way.
    admit POST ...       Waits until that binding is in force, and sends the request as a dry run.
"""

import itertools
import re

from harness.kube_api import admission_policies
from harness.kube_api.admission_policies import CONFIG_MAPS, DRY, Policies, config_map
from harness.kube_api.api_in_process import Answer
from harness.kube_api.cases import object_rows
from harness.kube_api.cases.notation import LINE_BREAK, Response, Row, one_line, value_of
from harness.kube_api.cases.request_rows import RequestRows
from harness.kube_api.custom_resources import CRDS, definition
from harness.kube_api.specimens import AS_TABLE, Server
from harness.processes.eventually import eventually_async
from kubette.apimachinery.objects import Object

MEASURES = ("cel", "cost", "estimate")
WORDS = ("validating", "mutating", "bind", "admit")
# A policy with more expressions could exceed its budget.
_EXPRESSIONS_PER_POLICY = 25


class CelRows:
    """`variables` are those of the player. `has_informers` is true for upstream's server."""

    def __init__(self, server: Server, requests: RequestRows, variables: dict[str, str], has_informers: bool) -> None:
        self._server = server
        self._has_informers = has_informers
        self._requests = requests
        self._variables = variables
        self._policies = Policies(server)
        self._names = (f"generated-{number}" for number in itertools.count())

    async def measure(self, word: str, expressions: list[str]) -> list[str]:
        if word == "cel":
            return await self._values(expressions)
        if word == "cost":
            return await self._costs(expressions)
        fields = value_of(self._variables["self"])
        return [await self._estimate(expression, fields) for expression in expressions]

    async def play(self, row: str) -> list[str]:
        word, _, text = row.removeprefix("print ").partition(" ")
        if word == "admit":
            await self._wait_in_force(self._policies)
            # Upstream begins to list a policy's parameters when it first needs them.
            return await eventually_async(lambda: self._requests.play(f"try {text}"), _has_parameters)
        if word == "bind":
            path, obj = self._policies.binding(self._variables["name"], value_of(text))
        else:
            self._variables["name"] = next(self._names)
            self._policies = await self._policies_of(word.capitalize())
            path, obj = self._policies.policy(self._variables["name"], value_of(text))
        is_printed = row.startswith("print ")
        accept = AS_TABLE if is_printed else "application/json"
        answer = await self._server("POST", path, obj, Accept=accept, **self._requests.headers)
        if answer.status >= 400:
            return [str(answer.status), *_causes(answer)]
        return [object_rows.cells(answer.body)] if is_printed else []

    async def _wait_in_force(self, policies: Policies) -> None:
        if self._has_informers:
            await policies.wait_in_force(next(self._names))
        else:
            # Our admission reads the cache that serves lists, and any consistent list waits for all earlier writes.
            await self._server("GET", CONFIG_MAPS)

    async def _policies_of(self, kind: str) -> Policies:
        if self._policies.kind == kind:
            return self._policies
        stable = await self._server("GET", f"/apis/{admission_policies.GROUP}/v1/{kind.lower()}admissionpolicies")
        return Policies(self._server, kind, "v1" if stable.status == 200 else "v1beta1")

    async def _values(self, expressions: list[str]) -> list[str]:
        policies = Policies(self._server)
        results = {}
        policy_names = {}
        for start in range(0, len(expressions), _EXPRESSIONS_PER_POLICY):
            name = next(self._names)
            batch = dict(enumerate(expressions[start : start + _EXPRESSIONS_PER_POLICY], start))
            results |= await self._compile_errors(policies, name, batch)
            compiled = {at: text for at, text in batch.items() if at not in results}
            if compiled:
                await policies.enact(name, _revealing_policy(compiled))
                policy_names |= dict.fromkeys(compiled, name)
        if policy_names:
            await self._wait_in_force(policies)
        for at, name in policy_names.items():
            answer = await self._server("POST", CONFIG_MAPS, config_map(name, asked=str(at), text="abc"), query=DRY)
            said = answer.body["message"].partition("request: ")[2]
            results[at] = said[1:-1] if said.startswith("[") else f"error: {said.partition('fails to evaluate: ')[2]}"
        return [results[at] for at in range(len(expressions))]

    async def _compile_errors(self, policies: Policies, name: str, expressions: dict[int, str]) -> dict[int, str]:
        draft = policies.policy(name, {"variables": _variables(expressions), "validations": [{"expression": "true"}]})
        errors = {}
        for cause in _causes(await self._server("POST", *draft, query=DRY)):
            index = int(re.findall(r"\d+", cause)[0])
            errors[list(expressions)[index]] = compile_error(cause)
        return errors

    async def _costs(self, expressions: list[str]) -> list[str]:
        policies = Policies(self._server)
        names = [next(self._names) for _ in expressions]
        for name, expression in zip(names, expressions, strict=True):
            padded = f"object.data.a.contains(object.data.b) && object.data.c.startsWith('') && ({expression})"
            await policies.enact(name, {"validations": [{"expression": padded}]})
        await self._wait_in_force(policies)
        return [str(await self._cost(name)) for name in names]

    async def _cost(self, name: str) -> int:
        """Search for the least room that the padding must leave below the limit of a million."""
        low = 0
        high = 255
        while low < high:
            room = (low + high) // 2
            padding = {"a": "a" * 10_000, "b": "a" * 9_990, "c": "c" * 10 * (991 - room)}
            obj = config_map(name, **padding, text="some text of thirty-two letters.")
            if "cost limit" in (await self._server("POST", CONFIG_MAPS, obj, query=DRY)).body.get("message", ""):
                low = room + 1
            else:
                high = room
        return low

    async def _estimate(self, expression: str, fields: Object) -> str:
        """Put the rule on the items of longer and longer lists. A refusal says by what factor one is too costly."""
        used = {name: schema for name, schema in fields.items() if name in expression}
        item = {"type": "object", "properties": used, "x-kubernetes-validations": [{"rule": expression}]}
        lists = {}
        for power in (0, 2, 4, 5, 6, 7):
            lists[f"times{10**power}"] = {"type": "array", "maxItems": 10**power, "items": item}
        schema = {"openAPIV3Schema": {"type": "object", "properties": lists}}
        crd = definition("cel.example", {"name": "v1", "served": True, "storage": True, "schema": schema})
        said = "\n".join(_causes(await self._server("POST", CRDS, crd, query=DRY)))
        assert "compilation" not in said, said
        factors = re.findall(r"times(\d+).*rule cost exceeds budget by factor of ([\d.]+)x", said)
        if not factors:
            return "unbounded" if said else "at most 1"
        times, factor = max(factors, key=lambda found: int(found[0]))
        return f"{float(factor) * 10**7 / int(times):.0f}"


def expression_of(row: Row) -> str:
    return row.argument.replace(LINE_BREAK, "\n")


def response_of(result: str) -> Response:
    return {"": [one_line(result)]}


def compile_error(message: str) -> str:
    """Return the places and the texts of the errors in a message, without the lines that quote the expression."""
    return re.sub(r"\n \| .*|ERROR: <input>:", "", message.partition(" failed: ")[2])


def _variables(expressions: dict[int, str]) -> list[Object]:
    return [{"name": f"v{at}", "expression": text} for at, text in expressions.items()]


def _revealing_policy(expressions: dict[int, str]) -> Object:
    """Return a policy that refuses a ConfigMap with the value of the expression whose number is in `asked`."""
    validations = []
    for at in expressions:
        validations.append(
            {
                "expression": f"object.data.asked != '{at}' || dyn(variables.v{at}) == '-'",
                "messageExpression": f"'%s'.format([[dyn(variables.v{at})]])",
            }
        )
    return {"variables": _variables(expressions), "validations": validations}


def _has_parameters(lines: list[str]) -> bool:
    return not lines[0].startswith("503") and "not yet synced" not in str(lines)


def _causes(answer: Answer) -> list[str]:
    if answer.status < 300:
        return []
    assert answer.status == 422, answer.body
    return [f"{one['field']}: {one['message']}" for one in answer.body["details"]["causes"]]
