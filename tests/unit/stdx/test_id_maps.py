"""The range of groups that may ping, in the user namespaces that an ordinary user can have."""

import pytest

from kubette.stdx.id_maps import Extent, narrowed

ONE_ID = [Extent(0, 1000, 1)]
WITH_RANGE = [Extent(0, 1000, 1), Extent(1, 100000, 65536)]
# A directory service gives out group IDs that are higher than the subordinate range.
RANGE_BELOW = [Extent(0, 5000000, 1), Extent(1, 100000, 65536)]


@pytest.mark.parametrize(
    ("wanted", "extents", "given"),
    [
        ((0, 2147483647), ONE_ID, (0, 0)),
        ((1000, 1000), ONE_ID, (0, 0)),
        ((0, 2147483647), WITH_RANGE, (0, 65536)),
        ((100, 200), WITH_RANGE, (100, 200)),
        ((0, 2147483647), RANGE_BELOW, (0, 0)),
    ],
)
def test_a_range_is_cut_down_to_what_the_kernel_accepts(wanted, extents, given):
    assert narrowed(*wanted, extents) == given
