"""The real kube-apiserver gives the answers that `harness/kube_api/cel_cases/` holds ours to.

With --rewrite they are written down.
"""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from harness.kube_api import apiserver, cel_questions
from harness.kube_api.api_in_process import Answer

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "openssl")]


@contextlib.contextmanager
def status_controller(server: apiserver.Server, program: list[str]) -> Iterator[None]:
    flags = [
        f"--kubeconfig={server.kubeconfig}",
        "--controllers=validatingadmissionpolicy-status-controller",
        "--leader-elect=false",
        "--secure-port=0",
    ]
    with subprocess.Popen([*program, *flags]) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[apiserver.Server]:
    flags = ["--feature-gates=MutatingAdmissionPolicy=true", f"--runtime-config={cel_questions.GROUP}/v1beta1=true"]
    with apiserver.running(tmp_path_factory.mktemp("real"), flags, program=apiserver.real()) as server:
        with status_controller(server, apiserver.real("kube-controller-manager")):
            yield server


async def compare(server: apiserver.Server, ask: Any, rewrite: bool = False) -> None:
    cases = cel_questions.load(ask.__name__)
    async with aiohttp.ClientSession(server.url, headers={"Authorization": f"Bearer {server.token}"}) as session:

        async def api(
            method: str,
            path: str,
            body: Any = None,
            *,
            content_type: str = "application/json",
            query: Any = None,
            **headers: str,
        ) -> Answer:
            data = None if body is None else json.dumps(body)
            async with session.request(
                method, path, data=data, params=query, headers={"Content-Type": content_type, **headers}, ssl=False
            ) as said:
                return Answer(
                    said.status,
                    await (said.json() if said.content_type == "application/json" else said.text()),
                    said.headers,
                )

        answers = await ask(api, cases)
    if rewrite:
        cel_questions.save(
            ask.__name__, [case | {"answer": answer} for case, answer in zip(cases, answers, strict=True)]
        )
    elif found := cel_questions.differences(cases, answers):
        pytest.fail(found, pytrace=False)


@pytest.mark.long
@pytest.mark.needs("kube-apiserver", "kube-controller-manager")
@pytest.mark.parametrize("ask", [cel_questions.type_checking, *cel_questions.OF_THE_SERVER_ALONE])
async def test_the_recorded_answers_are_upstreams(
    real: apiserver.Server, ask: Any, request: pytest.FixtureRequest
) -> None:
    await compare(real, ask, request.config.getoption("--rewrite"))


async def test_our_controller_finds_the_same_wrong_types(tmp_path: Path) -> None:
    with apiserver.running(tmp_path, program=apiserver.ours_of_its_release()) as server:
        with status_controller(server, apiserver.ours_of_its_release("kube-controller-manager")):
            await compare(server, cel_questions.type_checking)
