"""Rules outside the core group that the request tables cannot record, because they need another release or a gate.

The expected responses are those of upstream's 1.36, and of the source of 1.37.
"""

import pytest
import pytest_asyncio

from harness.kube_api import api_in_process, specimens
from harness.kube_api.cases.notation import expanded
from harness.kube_api.custom_resources import definition, read, version
from kubette.api.cel import regex
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.custom_schemas import schema_checks, values
from kubette.kube_apiserver.kinds.lookup import strategy_for

pytestmark = pytest.mark.asyncio(loop_scope="module")

OF = {one.kind.kind: one for one in specimens.load(NEWEST_MINOR).values()}
GATES = "--feature-gates=CoordinatedLeaderElection=true,DRAListTypeAttributes=true"
# Each row has a kind, a change of its smallest object, and a part of the refusal or of a warning.
ROWS = """
HorizontalPodAutoscaler | spec: {behavior: {scaleUp: {tolerance: -1}}} | tolerance: Invalid value: "-1"
HorizontalPodAutoscaler | spec: {maxReplicas: 0} | spec.maxReplicas: Required value
EndpointSlice | endpoints: [{addresses: ["::ffff:1.2.3.4"]}] | must not be an IPv4-mapped
CSIDriver | spec: {nodeAllocatableUpdatePeriodSeconds: 9} | greater than or equal to 10 seconds
RuntimeClass | handler: null | handler: Required value
Lease | spec: {preferredHolder: a} | may only be specified if `strategy` is defined
Lease | spec: {strategy: Newest} | spec.strategy.strategy: Unsupported value
MutatingWebhookConfiguration | metadata: {name: a.static.k8s.io} | is invalid: metadata.name
ValidatingAdmissionPolicyBinding | metadata: {name: a.static.k8s.io} | is invalid: metadata.name
ResourceClaim | spec: {devices: {constraints: [{matchAttribute: a}]}} | a fully qualified name must be
ResourceClaim | spec: {devices: {requests: [<33 of {}>]}} | is invalid: spec.devices.requests: Too many
ResourceSlice | spec: {driver: A.example} | driver names should be lowercase
ResourceSlice | spec: {devices: [{name: a}, {name: a}]} | spec.devices[1]: Duplicate value
ResourceSlice | spec: {devices: [{name: a, attributes: {a: {ints: [<49 of #>]}}}]} | must not exceed 48
ResourceSlice | spec: {devices: [{name: a, attributes: {a: {versions: [a]}}}]} | compatible with semver.org
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory):
    async with api_in_process.serving(tmp_path_factory.mktemp("api"), [GATES]) as server:
        yield server


@pytest.mark.parametrize("row", ROWS.strip().splitlines())
async def test_a_mistake_gets_a_refusal_or_a_warning(api, row):
    kind, change, expected = row.split(" | ")
    answer = await OF[kind].ask(api, "create", merge_patch(copy(OF[kind].obj), read(expanded(change))))
    assert expected in answer.body.get("message", "".join(answer.warnings))


@pytest.mark.parametrize(
    ("schema", "value", "detail"),
    [
        ("{type: integer, format: int32}", -(2**31) - 1, "Checked value must be of type integer with format int32"),
        ("{type: number, format: float}", 1e39, "Checked value must be of type number with format float"),
        ("{type: integer, format: int32, maximum: 4294967295}", 1, "Maximum boundary value must be"),
        ("{type: integer, maximum: 9223372036854775807}", 1, "Maximum boundary value must be"),
    ],
)
async def test_numbers_and_their_limits_must_fit_the_format_from_1_36(schema, value, detail):
    assert values.errors(value, read(schema), 35) == []
    [error] = values.errors(value, read(schema), 36)
    assert error.detail.startswith(detail)


@pytest.mark.parametrize(
    ("schema", "since"),
    [
        ("{type: string, format: odd}", 34),
        ("{type: integer, format: uint32}", 36),
        ("{type: array, x-list-type: set, items: {type: object, x-map-type: atomic}}", 37),
    ],
)
async def test_each_warning_about_a_schema_begins_with_its_release(schema, since):
    crd = definition("a.example", version(spec=schema))
    kind = OF["CustomResourceDefinition"].kind
    assert [len(strategy_for(kind, minor=minor).warnings(crd)) for minor in (since - 1, since)] == [0, 1]


@pytest.mark.parametrize("name", ["self.metadata.name", "self.inner.metadata.generateName"])
async def test_the_cost_of_a_rule_counts_a_name_as_short_from_1_37(name):
    schema = read(f"""
        type: object
        x-validations: [{{rule: "self.members.all(m, m.startsWith({name}))"}}]
        properties:
          members: {{type: array, maxItems: 100, items: {{type: string, maxLength: 60}}}}
          inner: {{type: object, x-embedded-resource: true, x-preserve-unknown-fields: true}}
    """)
    assert "exceeds budget" in str(schema_checks.errors(schema, "", False, 36))
    assert schema_checks.errors(schema, "", False, 37) == []


@pytest.mark.parametrize(
    ("pattern", "found"),
    [
        (r"[\p{uppercase letter}\p{Digit}]+", ["É", "٣"]),
        (r"\P{ASCII}+", ["É", "é", "я٣"]),
        (r"(?i:\Qé\E)\p{Ll}{1,1000}|я\pN", ["Été", "я٣"]),
    ],
)
async def test_a_pattern_finds_what_it_finds_in_go(pattern, found):
    assert [match.group() for match in regex.compile_pattern(pattern).finditer("Été я٣")] == found
