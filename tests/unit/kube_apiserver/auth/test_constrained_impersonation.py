"""From 1.36 on, a user may be allowed to impersonate another one for certain requests only."""

import pytest
from aiohttp.test_utils import make_mocked_request

from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.auth.interfaces import ALLOW, NO_OPINION, AuthzAttributes, Decision, UserInfo
from kubette.kube_apiserver.filters.authentication import impersonate

AGENT = UserInfo("system:serviceaccount:a:agent", extra={"authentication.kubernetes.io/node-name": ("n",)})
AS_ANN = {"impersonate-on:user-info:list pods/", "impersonate:user-info users/ann"}
AS_OWN_NODE = {"impersonate-on:associated-node:list pods/", "impersonate:associated-node nodes/*"}


class Granting:
    def __init__(self, granted: set[str]) -> None:
        self._granted = granted

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        return ALLOW if f"{attrs.verb} {attrs.resource}/{attrs.name}" in self._granted else NO_OPINION


async def act(granted: set[str], user: str, verb: str = "list", group: str = "", minor: int = 36):
    headers = {"Impersonate-User": user} | ({"Impersonate-Group": group} if group else {})
    request = make_mocked_request("GET", "/", headers)
    return await impersonate(Granting(granted), request, AuthzAttributes(AGENT, verb, resource="pods"), minor)


async def test_it_holds_for_the_granted_verb_and_user_from_1_36_on():
    user, constraint = await act(AS_ANN, "ann")
    assert (user.name, constraint) == ("ann", "impersonate:user-info")
    for other in ({"user": "bob"}, {"verb": "delete"}, {"group": "staff"}, {"minor": 35}):
        with pytest.raises(ApiError, match="forbidden"):
            await act(AS_ANN, **{"user": "ann"} | other)


@pytest.mark.parametrize("missing", sorted(AS_ANN))
async def test_it_needs_both_permissions(missing):
    with pytest.raises(ApiError, match=missing.split()[0]):
        await act(AS_ANN - {missing}, "ann")


async def test_it_never_gives_the_group_of_the_masters():
    with pytest.raises(ApiError, match="system:masters group is not allowed"):
        await act(AS_ANN | {"impersonate:user-info groups/system:masters"}, "ann", group="system:masters")


async def test_an_agent_acts_as_its_own_node_only():
    user, _ = await act(AS_OWN_NODE, "system:node:n")
    assert "system:nodes" in user.groups
    for other in ({"user": "system:node:m"}, {"user": "system:node:n", "group": "staff"}):
        with pytest.raises(ApiError, match="forbidden"):
            await act(AS_OWN_NODE, **other)


async def test_the_verb_impersonate_still_allows_every_request():
    user, constraint = await act({"impersonate users/ann"}, "ann", verb="delete")
    assert (user.name, constraint) == ("ann", "")
