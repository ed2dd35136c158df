"""Each kind answers as upstream's server did: defaults, refusals, warnings, columns.

`scripts/judge-api --write-answers` asks that one again.
"""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from harness.kube_api import api_answers, api_in_process, apiserver
from harness.kube_api.api_in_process import Api

pytestmark = pytest.mark.asyncio(loop_scope="module")

RECORDED = api_answers.recorded()
SPECIMENS = api_answers.specimens(int(apiserver.REAL_RELEASE.split(".")[1]))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Api]:
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("KUBETTE_KUBERNETES_VERSION", apiserver.REAL_RELEASE)
        async with api_in_process.serving(tmp_path_factory.mktemp("api")) as server:
            yield server


@pytest.mark.parametrize("kind", RECORDED)
async def test_a_kind_answers_as_upstream(api: Api, kind: str) -> None:
    assert await api_answers.answered(api, SPECIMENS[kind], RECORDED[kind]) == RECORDED[kind]
