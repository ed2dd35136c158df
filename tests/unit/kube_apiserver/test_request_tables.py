"""Objects are defaulted, refused and printed as by upstream's server, whose responses are in `request_tables/`."""

import pytest

from harness.kube_api import api_in_process, apiserver, request_tables

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("file", request_tables.files(), ids=lambda file: file.stem)
async def test_each_request_gets_the_response_of_upstream(file, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", apiserver.REAL_RELEASE)
    async with api_in_process.serving(tmp_path, request_tables.FLAGS) as api:
        found = await request_tables.differences(api, file)
    if found:
        pytest.fail(found, pytrace=False)
