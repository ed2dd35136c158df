"""The real kube-apiserver gives the responses that the transcripts record. With --rewrite they are written down."""

import pytest

from harness.kube_api import apiserver, extension_server, transcripts
from harness.session import isolation

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.needs("kube-apiserver", "etcd")]


@pytest.fixture(autouse=True)
def sealed_network():
    with isolation.sealed():
        yield


async def on_upstream(file, directory):
    with extension_server.running(directory) as other:
        player = transcripts.Player(file, directory, other, cache_delay_s=0.1)
        with apiserver.running(directory, player.flags, program=apiserver.real()) as server:
            try:
                return await player.play(server.url)
            finally:
                server.process.kill()  # It takes long to stop.


@pytest.mark.parametrize("file", transcripts.files(), ids=lambda file: file.stem)
async def test_the_recorded_responses_are_upstreams(file, request, tmp_path_factory, tmp_path):
    if request.config.getoption("--rewrite"):
        ours = await transcripts.on_kubette(file, tmp_path_factory.mktemp("kubette"))
        transcripts.rewrite(file, await on_upstream(file, tmp_path), ours)
    elif found := transcripts.differences(file, await on_upstream(file, tmp_path)):
        pytest.fail(found, pytrace=False)
