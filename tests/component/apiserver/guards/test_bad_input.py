"""What the API server answers to requests that are too large, too deep, malformed or contradictory: a refusal, and
nothing is stored.
"""

import base64
import contextlib
import gzip
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.guarded import CORE, MERGE, Guarded
from kubette.apimachinery.objects import Object

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl")]

MAPS = f"{CORE}/configmaps"
KEPT = f"{MAPS}/kept"
JSON_PATCH, APPLY, YAML = "application/json-patch+json", "application/apply-patch+yaml", "application/yaml"
MIB = 1 << 20
HEAD = b"Host: x\r\nAuthorization: Bearer admintoken\r\n"


def short(value: Any) -> str:
    return repr(value)[:40]


@pytest.fixture(scope="module")
def stored(guarded_server: Guarded) -> list[Object]:
    return [guarded_server.create(MAPS, {"metadata": {"name": name}, "data": {"a": "b"}}) for name in ("kept", "other")]


@pytest.fixture(autouse=True)
def nothing_is_written(api: Guarded, stored: list[Object]) -> Iterator[None]:
    yield
    assert [one["metadata"] for one in api("GET", MAPS).body["items"]] == [one["metadata"] for one in stored]


def with_field(text: bytes) -> bytes:
    return b'{"metadata": {"name": "new"}, ' + text + b"}"


def test_a_body_ends_at_three_mebibytes_however_it_is_sent(api: Guarded) -> None:
    assert api("POST", MAPS, b" " * (3 * MIB + 1)).status == 413
    chunks = (b"%x\r\n%b\r\n" % (MIB, b" " * MIB)) * 4  # and no last one
    with api.connection() as connection:
        with contextlib.suppress(OSError):
            connection.sendall(
                b"POST %b HTTP/1.1\r\n%bTransfer-Encoding: chunked\r\n\r\n%b" % (MAPS.encode(), HEAD, chunks)
            )
        assert connection.recv(12) == b"HTTP/1.1 413"


@pytest.mark.parametrize(
    "body",
    [gzip.compress(with_field(b'"data": {}')), gzip.compress(b" " * 8 * MIB), b"no gzip"],
    ids=["object", "spaces", "no gzip"],
)
def test_a_compressed_body_is_not_unpacked(api: Guarded, body: bytes) -> None:
    assert api("POST", MAPS, body, headers=[("Content-Encoding", "gzip")]).status == 400


def test_what_is_too_large_for_etcd_is_not_stored(api: Guarded) -> None:
    large = {
        "metadata": {"name": "large"},
        "spec": {"containers": [{"name": "c", "image": "x", "args": ["x" * (MIB * 7 // 4)]}]},
    }
    assert "request is too large" in api("POST", f"{CORE}/pods", large).body["message"]
    assert api("GET", f"{CORE}/pods/large").status == 404


@pytest.mark.parametrize("content_type", ["application/json", YAML])
@pytest.mark.parametrize(
    "nested", [b"[" * 10_001 + b"]" * 10_001, b'{"a":' * 100_000 + b"1" + b"}" * 100_000, b"[" * 3_000_000], ids=short
)
def test_nesting_has_an_end(api: Guarded, nested: bytes, content_type: str) -> None:
    assert api("POST", MAPS, with_field(b'"unknown": ' + nested), content_type=content_type).status == 400


@pytest.mark.parametrize("depth", [300, 700])
def test_nesting_that_upstream_takes_is_taken_or_refused_without_a_failure(api: Guarded, depth: int) -> None:
    nested = b'{"a":' * depth + b"1" + b"}" * depth
    revision = with_field(b'"revision": 1, "data": ' + nested)
    assert api("POST", "/apis/apps/v1/namespaces/default/controllerrevisions?dryRun=All", revision).status in (201, 400)
    managed = (
        b'{"metadata": {"name": "new", "managedFields": [{"fieldsType": "FieldsV1", "operation": "Update", '
        b'"apiVersion": "v1", "fieldsV1": %b}]}}'
    )
    assert api(
        "POST", f"{MAPS}?dryRun=All", managed % nested.replace(b'"a"', b'"f:a"').replace(b"1", b"{}")
    ).status in (201, 400)
    for content_type in (MERGE, "application/strategic-merge-patch+json"):
        assert api("PATCH", f"{KEPT}?dryRun=All", nested, content_type=content_type).status in (200, 400)


@pytest.mark.parametrize(
    "number", [b"9" * 5000, b"1e999", b"NaN", b"Infinity", b"%d" % 2**63, b"%d" % 2**31, b"1.5"], ids=short
)
def test_a_number_must_fit_its_field(api: Guarded, number: bytes) -> None:
    lease = with_field(b'"spec": {"leaseTransitions": %b}' % number)
    assert api("POST", "/apis/coordination.k8s.io/v1/namespaces/default/leases", lease).status == 400


LAUGHS = "a0: &a0 [x, x]\n" + "".join(f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]\n" for n in range(1, 7))


@pytest.mark.parametrize(
    "text", [LAUGHS, "a: &a [*a]\n", "a: *unknown\n", "data: !!python/object/apply:os.getpid []\n"], ids=short
)
def test_yaml_neither_multiplies_nor_runs(api: Guarded, text: str) -> None:
    document = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: new}}\n{text}".encode()
    assert api("POST", MAPS, document, content_type=YAML).status == 400
    assert api("PATCH", f"{MAPS}/new?fieldManager=test", document, content_type=APPLY).status in api.refusing(400)


def test_of_two_yaml_documents_the_first_counts_and_anchors_work(api: Guarded) -> None:
    text = b"metadata: {name: &name first}\ndata: {a: *name}\n---\nmetadata: {name: second}\n"
    assert api("POST", f"{MAPS}?dryRun=All", text, content_type=YAML).body["data"] == {"a": "first"}


def test_a_json_patch_is_bounded_in_steps_and_in_what_it_copies(api: Guarded) -> None:
    doubling = [
        {"op": "add", "path": "/x", "value": ["x" * 1000]},
        *[{"op": "copy", "from": "/x", "path": "/x/-"}] * 13,
    ]  # 8 MB: a server without the guard survives it
    patches = [
        [{"op": "test", "path": "/data/a", "value": "b"}] * 10_001,
        doubling,
        [{"op": "test", "path": "/no/such", "value": 1}],
    ]
    assert [api("PATCH", KEPT, patch, content_type=JSON_PATCH).status for patch in patches] == [413, 422, 422]


def peak_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def test_what_would_grow_to_a_hundred_mebibytes_and_more_leaves_the_server_small(api: Guarded) -> None:
    if api.is_real:
        pytest.skip("the heap of Go's server comes and goes by more than that")
    pid = api.server.process.pid
    Path(f"/proc/{pid}/clear_refs").write_text("5")  # the peak is counted from here
    before = peak_mib(pid)
    with api.connection() as connection, contextlib.suppress(OSError):
        connection.sendall(b"POST %b HTTP/1.1\r\n%bTransfer-Encoding: chunked\r\n\r\n" % (MAPS.encode(), HEAD))
        for _ in range(100):
            connection.sendall(b"%x\r\n%b\r\n" % (MIB, b" " * MIB))
    assert api("POST", MAPS, gzip.compress(b" " * 100 * MIB, 1), headers=[("Content-Encoding", "gzip")]).status == 400
    laughs = LAUGHS + f"a7: [{', '.join(['*a6'] * 100)}]\n"
    assert api("POST", MAPS, f"metadata: {{name: new}}\n{laughs}".encode(), content_type=YAML).status == 400
    doubling = [
        {"op": "add", "path": "/x", "value": ["x" * 1000]},
        *[{"op": "copy", "from": "/x", "path": "/x/-"}] * 17,
    ]
    assert api("PATCH", KEPT, doubling, content_type=JSON_PATCH).status == 422
    assert peak_mib(pid) - before < 50


def test_a_patch_does_not_change_who_an_object_is(api: Guarded) -> None:
    changes = ({"name": "other"}, {"namespace": "kube-system"}, {"resourceVersion": "1"}, {"uid": "1"})
    codes = [api("PATCH", KEPT, {"metadata": metadata}, content_type=MERGE).status for metadata in changes]
    assert codes == [400, 400, 409, 422]


def test_what_is_immutable_is_so_for_every_patch(api: Guarded) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "fixed"}, "immutable": True}
    api.create(f"{CORE}/secrets", secret)
    for content_type in (MERGE, APPLY):
        assert (
            api(
                "PATCH",
                f"{CORE}/secrets/fixed?fieldManager=test",
                secret | {"data": {"a": "Yg=="}},
                content_type=content_type,
            ).status
            == 422
        )


def test_repeated_and_unknown_fields_are_named(api: Guarded) -> None:
    body = with_field(b'"data": {}, "data": {}, "date": 1')
    refused, warned = (api("POST", f"{MAPS}?dryRun=All&fieldValidation={mode}", body) for mode in ("Strict", "Warn"))
    assert (refused.status, warned.status) == (400, 201)
    for said in (refused.body["message"], " ".join(warned.headers.get_all("Warning")).replace("\\", "")):
        assert 'duplicate field "data"' in said
        assert 'unknown field "date"' in said


@pytest.mark.parametrize("text", [b"\xff\xfe", b"\\ud800", b"a\\u0000b", "a\u202eb".encode(), b"x" * MIB], ids=short)
def test_text_that_is_no_name_is_refused(api: Guarded, text: bytes) -> None:
    for metadata in (b'{"name": "%b"}', b'{"name": "new", "labels": {"a": "%b"}}'):
        assert api("POST", MAPS, b'{"metadata": %b}' % (metadata % text)).status in (400, 422)


@pytest.mark.parametrize("name", ["%ff", "%00", "%ed%a0%80", "%0d%0aX:%20y"])
def test_bytes_that_are_no_text_in_an_address_find_nothing(api: Guarded, name: str) -> None:
    assert api("GET", f"{MAPS}/{name}").status in (400, 404)
    assert api("GET", f"{MAPS}/{name}", token="").status in (400, 403)
    assert api("GET", f"{MAPS}?labelSelector=a%3D{name}").status in (200, 400)


def test_a_header_that_is_no_text_is_no_failure(api: Guarded) -> None:
    for name in (
        b"Audit-Id",
        b"User-Agent",
        b"Impersonate-User",
        b"Accept",
        b"Content-Type",
        b"X-Forwarded-For",
        b"Authorization",
    ):
        sent = b"POST %b?dryRun=All HTTP/1.1\r\n%b: \xff\xfe\r\n%bConnection: close\r\nContent-Length: 2\r\n\r\n{}" % (
            MAPS.encode(),
            name,
            HEAD,
        )
        assert api.said(sent)[9:10] == b"4", name
    assert api.said(b"GET %b/\xff HTTP/1.1\r\n%bConnection: close\r\n\r\n" % (MAPS.encode(), HEAD))[9:10] == b"4"


def test_a_form_or_a_verb_that_it_does_not_have_is_named_as_such(api: Guarded) -> None:
    assert api("POST", MAPS, b"a=b", content_type="application/x-www-form-urlencoded").status == 415
    assert api("PATCH", KEPT, {}).status == 415
    assert api("GET", KEPT, headers=[("Accept", "image/png")]).status == 406
    assert (api("POST", KEPT, {}).status, api("PUT", MAPS, {}).status) == (405, 405)


@pytest.mark.parametrize("name", ["..", ".", "a/b", "a%2fb", "%2e%2e", "Upper", "x" * 254], ids=short)
def test_a_name_cannot_lead_elsewhere(api: Guarded, name: str) -> None:
    assert api("POST", MAPS, {"metadata": {"name": name}}).status == 422


def test_no_spelling_of_a_path_leads_out_of_what_was_authorized(api: Guarded) -> None:
    api.create("/api/v1/namespaces/kube-system/secrets", {"metadata": {"name": "hidden"}})
    reader = api.grant(
        "reader", {"verbs": ["get", "list"], "resources": ["configmaps", "secrets"]}, namespace="default"
    )
    for path in (
        f"{CORE}/../kube-system/secrets/hidden",
        f"{CORE}/secrets/..%2fkube-system%2fhidden",
        f"{CORE}/secrets/%2e%2e/kube-system/hidden",
        f"{CORE}%2f..%2fkube-system/secrets/hidden",
        f"{CORE}/secrets?fieldSelector=metadata.name%3D../kube-system/hidden",
        "/api/v1/namespaces//secrets",
        "//api/v1/namespaces/kube-system/secrets/hidden",
        "/version/../api/v1/namespaces/kube-system/secrets/hidden",
        "/api/../api/v1/namespaces/kube-system/secrets/hidden",
    ):
        answer = api("GET", path, headers=reader)
        assert answer.status < 500, path
        assert '"uid"' not in json.dumps(answer.body), path


def test_address_and_body_must_name_the_same_object(api: Guarded) -> None:
    assert api("PUT", KEPT, {"metadata": {"name": "other"}}).status == 400
    assert api("POST", MAPS, {"metadata": {"name": "new", "namespace": "kube-system"}}).status == 400


@pytest.mark.parametrize("version", ["abc", "-1", "1e3", str(2**64), "%D9%A3", "9" * 5000], ids=short)
def test_a_resource_version_is_a_number_of_64_bits(api: Guarded, version: str) -> None:
    for query in ("", "&watch=1&timeoutSeconds=1"):
        answer = api("GET", f"{MAPS}?resourceVersion={version}{query}")
        assert answer.status in api.refusing(400, 422)


def test_a_continue_token_reads_nothing_beside_its_list(api: Guarded) -> None:
    token = api("GET", f"{MAPS}?limit=1").body["metadata"]["continue"]
    said = json.loads(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)))
    edited = base64.urlsafe_b64encode(json.dumps(said | {"start": "../../secrets/"}).encode()).rstrip(b"=").decode()
    assert api("GET", f"{MAPS}?limit=1&continue={token}").body["items"][0]["metadata"]["name"] == "other"
    for query in ("continue=garbage", f"continue={edited}", f"continue={token}&resourceVersion=5"):
        assert api("GET", f"{MAPS}?limit=1&{query}").status == 400


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("timeout=abc", 400),
        ("timeout=1000000h", 200),
        (f"timeout={'9' * 400}h", 400),
        ("timeoutSeconds=abc", 400),
        (f"timeoutSeconds={2**63}", 400),
    ],
    ids=short,
)
def test_a_timeout_must_be_one(api: Guarded, query: str, code: int) -> None:
    assert api("GET", f"{MAPS}?{query}").status == code


def test_a_long_selector_is_answered_or_refused(api: Guarded) -> None:
    assert api("GET", f"{MAPS}?labelSelector={','.join(f'k{n}' for n in range(10_000))}").body["items"] == []
    for selector in ("a" * 60_000 + "!", "a." * 30_000 + "/!", "a+in+" + "(" * 60_000):
        assert api("GET", f"{MAPS}?labelSelector={selector}").status == 400


@pytest.mark.parametrize(
    "rest",
    [
        b"X: " + b"x" * 2 * MIB + b"\r\n\r\n",
        b"".join(b"X-%d: %b\r\n" % (n, b"x" * 200) for n in range(10_000)) + b"\r\n",
        b"X: a\rY: b\r\n\r\n",
        b"Content-Length: 2\r\nContent-Length: 3\r\n\r\n{} ",
        b"Content-Length: -2\r\n\r\n{}",
        b"Transfer-Encoding: chunked\r\n\r\nzz\r\n{}\r\n0\r\n\r\n",
    ],
    ids=short,
)
def test_a_request_whose_end_is_in_doubt_ends_its_connection(api: Guarded, rest: bytes) -> None:
    behind = b"DELETE %b HTTP/1.1\r\n%bConnection: close\r\n\r\n" % (KEPT.encode(), HEAD)
    codes = re.findall(
        rb"HTTP/1\.[01] (\d+)", api.said(b"POST %b HTTP/1.1\r\n%b%b%b" % (MAPS.encode(), HEAD, rest, behind))
    )
    assert len(codes) <= 1  # none: it was reset while the request was still being sent
    assert all(int(code) in api.refusing(400, 431) for code in codes)


def test_a_long_extension_of_a_chunk_makes_no_object(api: Guarded) -> None:
    chunks = b"2;" + b"x" * MIB + b"\r\n{}\r\n0\r\n\r\n"
    said = api.said(
        b"POST %b HTTP/1.1\r\n%bConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n%b"
        % (MAPS.encode(), HEAD, chunks)
    )
    assert not said or int(said[9:12]) in api.refusing(400, 422)


def test_no_request_hides_in_a_body_of_two_lengths_or_in_a_folded_header(api: Guarded) -> None:
    hidden = b"DELETE %b HTTP/1.1\r\n%b\r\n" % (KEPT.encode(), HEAD)
    chunked = b"%x\r\n%b\r\n0\r\n\r\n" % (len(hidden), hidden)
    for lengths in (b"Content-Length: 4\r\nTransfer-Encoding: chunked", b"Transfer-Encoding:\r\n chunked"):
        said = api.said(
            b"POST %b HTTP/1.1\r\n%bConnection: close\r\n%b\r\n\r\n%b" % (MAPS.encode(), HEAD, lengths, chunked)
        )
        assert re.findall(rb"HTTP/1\.[01] (\d+)", said) == [b"400"]


def test_watches_and_connections_that_nobody_reads_hold_up_no_other(api: Guarded) -> None:
    with contextlib.ExitStack() as stack:
        for number in range(40):
            request = b"GET %b?watch=1 HTTP/1.1\r\n%b" % (MAPS.encode(), HEAD)
            stack.enter_context(api.connection()).sendall(request + (b"\r\n" if number % 2 else b""))
        assert api("GET", KEPT).status == 200


def pod_with(container: Object, **spec: Any) -> Object:
    return {"metadata": {"name": "new"}, "spec": {"containers": [{"name": "c", "image": "x", **container}], **spec}}


def mounting(source: Object, **mount: str) -> Object:
    return pod_with({"volumeMounts": [{"name": "v", "mountPath": "/v", **mount}]}, volumes=[{"name": "v", **source}])


@pytest.mark.parametrize(
    ("resource", "obj"),
    [
        ("pods", mounting({"emptyDir": {}}, subPath="../..")),
        ("pods", mounting({"emptyDir": {}}, subPath="/etc")),
        ("pods", mounting({"hostPath": {"path": "/var/../etc"}})),
        ("pods", mounting({"configMap": {"name": "kept", "items": [{"key": "a", "path": "../x"}]}})),
        ("pods", pod_with({"name": "../c"})),
        ("pods", pod_with({"env": [{"name": "A\0B"}]})),
        ("configmaps", {"metadata": {"name": "new"}, "data": {"../x": ""}}),
        (
            "endpoints",
            {"metadata": {"name": "new"}, "subsets": [{"addresses": [{"ip": "127.0.0.1"}], "ports": [{"port": 1}]}]},
        ),
        (
            "endpoints",
            {"metadata": {"name": "new"}, "subsets": [{"addresses": [{"ip": "169.254.1.1"}], "ports": [{"port": 1}]}]},
        ),
        ("services", {"metadata": {"name": "new"}, "spec": {"ports": [{"port": 1}], "externalIPs": ["127.0.0.1"]}}),
        (
            "services",
            {"metadata": {"name": "new"}, "spec": {"type": "NodePort", "ports": [{"port": 1, "nodePort": 10250}]}},
        ),
    ],
)
def test_paths_and_addresses_that_lead_to_the_node_are_invalid(api: Guarded, resource: str, obj: Object) -> None:
    assert api("POST", f"{CORE}/{resource}", obj).status == 422


def test_the_address_and_the_node_port_of_a_service_are_its_own(api: Guarded) -> None:
    first = api.create(
        f"{CORE}/services", {"metadata": {"name": "first"}, "spec": {"type": "NodePort", "ports": [{"port": 1}]}}
    )["spec"]
    for spec in (
        {"clusterIP": first["clusterIP"], "ports": [{"port": 1}]},
        {"type": "NodePort", "ports": first["ports"]},
    ):
        assert api("POST", f"{CORE}/services", {"metadata": {"name": "second"}, "spec": spec}).status == 422
