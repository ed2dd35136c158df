"""Our server gives the responses that the files in `cases/` demand. `harness/kube_api/cases/` explains them."""

import pytest

from harness.kube_api.cases import notation, servers

pytestmark = pytest.mark.slow

# unit/api/test_cel_recorded.py checks these without a server.
COSTLY = ("cel/expressions", "cel/costs")
# component/apiserver/test_api_cases.py plays this one, because it needs processes.
WITH_A_CONTROLLER = "cel/type_checking"
NAMES = [name for name in notation.names() if name != WITH_A_CONTROLLER]


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.more] if name in COSTLY else []) for name in NAMES]
)
async def test_our_server_gives_its_recorded_responses(name, tmp_path):
    file = notation.load(name)
    if found := notation.mismatches(file, await servers.play_on_kubette(file, tmp_path), is_upstream=False):
        pytest.fail(found, pytrace=False)
