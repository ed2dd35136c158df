"""Our readers of URLs, addresses and times give Go's answers, with its errors word for word.

The short tests use recorded answers. The larger ones ask Go, and `--rewrite` records some of its answers again.
"""

import datetime
from pathlib import Path

import pytest

from harness.go_readers import answers, texts
from harness.session import go_tools, rotation
from kubette.stdx import go_addresses, go_time, go_urls

_FOLLOWED_GO = (1, 26)


def differences(reader: str, expected: dict[str, answers.Answer]) -> list[str]:
    ours = {text: answers.ours(reader, text) for text in expected}
    return [f"{text!a}: {ours[text]!a}, but Go: {go!a}" for text, go in expected.items() if ours[text] != go]


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if go_tools.release() < _FOLLOWED_GO:
        pytest.skip("an older Go has other rules for URLs, and other words for some errors")
    return answers.build(tmp_path_factory.mktemp("go"))


@pytest.mark.parametrize("reader", answers.READERS)
def test_a_reader_gives_the_recorded_answers(reader: str) -> None:
    recorded = answers.recorded(reader)
    assert {answer[0] for answer in recorded.values()} == {"ok", "error"}
    assert differences(reader, recorded) == []


@pytest.mark.needs("go")
@pytest.mark.slow
@pytest.mark.parametrize("reader", answers.READERS)
def test_a_reader_agrees_with_go_on_generated_texts(reader: str, program: Path, is_long: bool) -> None:
    generated = texts.generated(reader, rotation.seed(), 200_000 if is_long else 20_000)
    assert differences(reader, answers.of_go(program, reader, generated))[:10] == []


@pytest.mark.needs("go")
@pytest.mark.slow
def test_the_recorded_answers_are_those_of_go(program: Path, request: pytest.FixtureRequest) -> None:
    if request.config.getoption("--rewrite"):
        answers.record({name: answers.of_go(program, name, texts.generated(name, 0, 5000)) for name in answers.READERS})
    for reader in answers.READERS:
        recorded = answers.recorded(reader)
        assert answers.of_go(program, reader, list(recorded)) == recorded


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("010.000.0.0000255", "10.0.0.255"),
        ("000fd00::0000a", "fd00::a"),
        ("::ffff:010.0.0.1", "10.0.0.1"),
        ("0256.0.0.1", "None"),
        ("0x10.0.0.1", "None"),
        ("fe80::1%0", "None"),
    ],
)
def test_a_sloppy_address_may_have_leading_zeros(text: str, meaning: str) -> None:
    assert str(go_addresses.sloppy_ip_or_none(text)) == meaning


def test_the_error_of_a_sloppy_network_shows_its_zeros() -> None:
    assert str(go_addresses.parse_sloppy_cidr("010.1.0.0/008")[1]) == "10.0.0.0/8"
    with pytest.raises(ValueError, match=r"^invalid CIDR address: 010\.0\.0\.0/033$"):
        go_addresses.parse_sloppy_cidr("010.0.0.0/033")


def test_a_port_is_out_of_range_only_for_whoever_dials_it() -> None:
    url = go_urls.parse("https://Host:65536")
    assert url.hostname == "host"
    with pytest.raises(ValueError, match=r"^address 65536: invalid port$"):
        _ = url.port


def test_a_time_beyond_the_years_of_python_keeps_its_order() -> None:
    now = go_time.parse_datetime("2026-01-02T03:04:05,1234567+01:00")
    assert now == datetime.datetime(2026, 1, 2, 2, 4, 5, 123456, datetime.UTC)
    assert go_time.parse_datetime("0000-01-01T00:00:00Z") < now < go_time.parse_datetime("9999-12-31T23:00:00-05:00")
