"""What `--initial-cluster` must say for a member to begin or to join; the refusals are in the real one's words."""

from pathlib import Path

import pytest

from kubette.component_base.run import StartupError
from kubette.etcd import bootstrap
from kubette.etcd.options import config
from kubette.etcd.state.membership import Member
from kubette.program_options.etcd import flag_table
from kubette.program_options.etcd.release_choice import DEFAULT_VERSION

OWN, OTHER = "http://127.0.0.1:2380", "http://127.0.0.1:12380"
BY_NAME = "http://127.1:2380"  # The resolver makes OWN of this. etcd does not resolve `localhost`.


async def boot(directory: Path, initial: str, *more: str) -> bootstrap.Booted:
    """Member `a`, which advertises OWN."""
    words = (
        "--name=a",
        f"--data-dir={directory}",
        f"--initial-cluster={initial}",
        f"--initial-advertise-peer-urls={OWN}",
        *more,
    )
    booted = await bootstrap.open_member(config.check(flag_table.flag_set().parse(words)), None, DEFAULT_VERSION)
    booted.wal.close()
    return booted


@pytest.mark.parametrize(
    ("initial", "said"),
    [
        (f"b={OWN}", 'couldn\'t find local name "a" in the initial cluster configuration'),
        ("nonsense", "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: "),
        (f"a={OWN},b={OWN}", f"initial cluster a={OWN},b={OWN} has duplicate url"),
        (
            f"a={OTHER}",
            (
                f"--initial-cluster has a={OTHER} but missing from --initial-advertise-peer-urls={OWN} (resolved urls: "
                f'"{OWN}" != "{OTHER}")'
            ),
        ),
        (
            f"a={OWN},a={OWN}",
            f'failed to resolve {OWN} to match --initial-cluster=a={OWN} (len(["{OWN}"]) != len(["{OWN}" "{OWN}"]))',
        ),
    ],
)
async def test_a_cluster_that_cannot_be_is_refused(initial: str, said: str, tmp_path: Path) -> None:
    with pytest.raises(StartupError) as caught:
        await boot(tmp_path / "a", initial)
    assert str(caught.value) == said


async def test_a_url_by_name_is_the_one_by_its_address(tmp_path: Path) -> None:
    """The member is known by what the initial cluster says, as all its members have it."""
    booted = await boot(tmp_path / "a", f"a={BY_NAME}")
    assert booted.member_id != (await boot(tmp_path / "b", f"a={OWN}")).member_id


@pytest.fixture
def running(monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster of two: one has been added and not started yet."""
    members = [Member(7, (OWN,)), Member(8, (OTHER,), "b", ("http://127.0.0.1:12379",))]

    async def ask(*_: object) -> tuple[list[Member], int]:
        return members, 99

    monkeypatch.setattr(bootstrap, "_ask", ask)


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize("own", [OWN, BY_NAME])
async def test_who_joins_is_who_was_added(own: str, tmp_path: Path) -> None:
    booted = await boot(tmp_path / "a", f"a={own},b={OTHER}", "--initial-cluster-state=existing")
    assert (booted.member_id, booted.cluster_id) == (7, 99)


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize(
    ("initial", "said"),
    [
        (
            f"a={OWN}",
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs",
        ),
        (f"a={OWN},b={OTHER},c=http://127.0.0.1:1", "}: member count is unequal"),
        (f"a={OWN},b=http://127.0.0.1:1", f"}}: PeerURLs: no match found for existing member (8, [{OTHER}])"),
        (f"a={OTHER},b={OWN}", "member 8 has already been bootstrapped"),
    ],
)
async def test_who_joins_must_know_the_others(initial: str, said: str, tmp_path: Path) -> None:
    with pytest.raises(StartupError) as caught:
        await boot(tmp_path / "a", initial, "--initial-cluster-state=existing")
    assert str(caught.value).endswith(said)
