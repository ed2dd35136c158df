"""The real kube-apiserver gives the responses that the text cases record. With --rewrite they are written down."""

import pytest

from harness.kube_api.cases import notation, servers
from harness.session import isolation, judges

pytestmark = pytest.mark.slow


@pytest.fixture
def sealed_network():
    with isolation.sealed():
        yield


@pytest.mark.long
@pytest.mark.needs("kube-apiserver", "kube-controller-manager", judges.CURRENT_ETCD)
@pytest.mark.parametrize("name", notation.names())
async def test_the_recorded_responses_are_upstreams(name, request, tmp_path, sealed_network):
    file = notation.load(name)
    responses = await servers.play_on_upstream(file, tmp_path)
    if request.config.getoption("--rewrite"):
        notation.rewrite(file, responses)
    elif found := notation.mismatches(file, responses, is_upstream=True):
        pytest.fail(found, pytrace=False)


@pytest.mark.needs("etcd", "openssl")
async def test_our_controller_finds_the_same_wrong_types(tmp_path):
    file = notation.load("cel/type_checking")
    if found := notation.mismatches(file, await servers.play_on_kubette(file, tmp_path), is_upstream=False):
        pytest.fail(found, pytrace=False)
