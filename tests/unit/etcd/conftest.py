"""Members in the test's own process."""

import pytest

from harness.etcd import inner_member


@pytest.fixture
async def solo(tmp_path):
    """A member that has not started yet."""
    async with inner_member.members(tmp_path, 1) as (member,):
        yield member
