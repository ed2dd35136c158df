"""When a shutdown is due."""

from datetime import datetime, timedelta

import pytest

from kubette.init.commands import power_commands

NOW = datetime(2026, 1, 1, 12, 30, 30)


@pytest.mark.parametrize(
    ("time", "delay"),
    [
        ("now", timedelta()),
        ("+0", timedelta()),
        ("+5", timedelta(minutes=5)),
        ("5", timedelta(minutes=5)),
        ("12:31", timedelta(seconds=30)),
        ("12:30", timedelta(days=1, seconds=-30)),
    ],
)
def test_the_time_of_a_shutdown(time: str, delay: timedelta) -> None:
    assert power_commands.delay_of(time, NOW) == delay


@pytest.mark.parametrize("time", ["soon", "24:00", "12:60", "-1"])
def test_a_time_that_is_none_is_refused(time: str) -> None:
    with pytest.raises(power_commands.UsageError, match=f"Failed to parse time specification: {time}"):
        power_commands.delay_of(time, NOW)
