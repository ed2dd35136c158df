"""Requests are authorized, admitted, served and audited as by upstream, whose responses are in `transcripts/`."""

import pytest

from harness.kube_api import transcripts

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("file", transcripts.files(), ids=lambda file: file.stem)
async def test_each_request_gets_the_response_of_upstream(file, tmp_path):
    if found := transcripts.differences(file, await transcripts.on_kubette(file, tmp_path)):
        pytest.fail(found, pytrace=False)
