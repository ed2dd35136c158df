"""What every request meets before and after its verb: for whom it is, what the client is warned of, what stands where
nothing is.
"""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from kubette.kube_apiserver.auth.interfaces import UserInfo
from kubette.kube_apiserver.extensions.aggregation import proxy

MAPS = "/api/v1/namespaces/default/configmaps"


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path) as server:
        yield server


async def test_keys_of_an_impersonated_extra_are_unescaped(api: Api) -> None:
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    asked: dict[str, Any] = {
        "Impersonate-User": "u",
        "Impersonate-Group": "system:masters",
        "Impersonate-Extra-Example.com%2Fproject": "p",
        "Impersonate-Extra-a%zz": "q",
    }
    answer = await api("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review, **asked)
    assert answer.body["status"]["userInfo"]["extra"] == {"example.com/project": ["p"], "a%zz": ["q"]}


def test_keys_of_an_extra_are_escaped_for_another_server() -> None:
    headers = proxy.remote_headers(UserInfo("u", extra={"example.com/a b": ("x",)}))
    assert headers[-1] == ("X-Remote-Extra-example.com%2Fa%20b", "x")


@pytest.mark.parametrize(
    ("header", "asked"),
    [
        ("Impersonate-Group", "{Group  x    }"),
        ("Impersonate-Uid", "{UID  x  authentication.k8s.io/v1  }"),
        ("Impersonate-Extra-Foo", "{UserExtra  x  authentication.k8s.io/v1  foo}"),
    ],
)
async def test_nobody_is_impersonated_without_a_name(api: Api, header: str, asked: str) -> None:
    answer = await api("GET", MAPS, **{header: "x"})  # type: ignore[arg-type]
    assert (answer.status, answer.body["message"]) == (400, f"requested [{asked}] without impersonating a user")


async def test_deprecated_versions_warn(api: Api) -> None:
    assert (await api("GET", "/api/v1/endpoints")).warnings == [
        "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"
    ]
    assert (await api("GET", MAPS)).warnings == []


async def test_explain_knows_the_values_of_a_field(api: Api) -> None:
    schemas = (await api("GET", "/openapi/v3/api/v1")).body["components"]["schemas"]
    assert schemas["io.k8s.api.core.v1.Container"]["properties"]["imagePullPolicy"]["enum"] == [
        "Always",
        "IfNotPresent",
        "Never",
    ]
    assert schemas["io.k8s.api.core.v1.ServiceSpec"]["properties"]["ipFamilies"]["items"]["enum"] == [
        "",
        "IPv4",
        "IPv6",
    ]


async def test_where_nothing_is_there_is_no_page(api: Api) -> None:
    for path in ("/foo", "/apis/example.com/v1/things"):
        answer = await api("GET", path)
        assert (answer.status, answer.body["message"]) == (404, "404 page not found")
    assert (await api("GET", "/api/v1/things")).body["reason"] == "NotFound"


async def test_an_owner_is_named_once(api: Api) -> None:
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "u"}
    answer = await api("POST", MAPS, {"metadata": {"name": "a", "ownerReferences": [owner, owner]}})
    assert answer.body["metadata"]["ownerReferences"] == [owner]
    assert answer.warnings[0].endswith("duplicate UID(s) observed: u")


@pytest.mark.parametrize(
    ("path", "field", "why"),
    [
        (
            "/api/v1/configmaps",
            "spec.x",
            '"spec.x" is not a known field selector: only "metadata.name", "metadata.namespace"',
        ),
        ("/api/v1/pods", "spec.x", "field label not supported: spec.x"),
        ("/api/v1/nodes", "metadata.namespace", "field label not supported: metadata.namespace"),
        ("/apis/batch/v1/jobs", "spec.x", 'field label "spec.x" not supported for Job'),
        ("/apis/events.k8s.io/v1/events", "involvedObject.name", "field label not supported: involvedObject.name"),
        ("/apis/events.k8s.io/v1/events", "regarding.name", ""),
        ("/apis/storage.k8s.io/v1/storageclasses", "metadata.namespace", ""),
    ],
)
async def test_each_kind_has_its_own_field_selectors(api: Api, path: str, field: str, why: str) -> None:
    answer = await api("GET", path, query={"fieldSelector": f"{field}=a"})
    assert (answer.status, answer.body.get("message", "")) == (400 if why else 200, why)


async def test_an_access_review_is_a_question_and_nothing_else(api: Api) -> None:
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    answer = await api("POST", path, {"metadata": {"name": "a"}, "spec": {"resourceAttributes": {"labelSelector": {}}}})
    assert (answer.status, answer.body["message"].startswith('.authorization.k8s.io "" is invalid: ')) == (422, True)
    assert [cause["field"] for cause in answer.body["details"]["causes"]] == [
        "spec.user",
        "spec.resourceAttributes.labelSelector.requirements",
        "metadata",
    ]
