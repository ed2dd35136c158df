"""Generated chains, handshakes and PEM texts get Go's verdicts, with its errors word for word.

The short tests use recorded verdicts. The larger ones ask Go, and `--rewrite` records its verdicts again.
"""

import json
from pathlib import Path

import pytest

from harness.session import go_tools, rotation
from harness.tls.go_judge import answers, cases, encoding
from kubette.component_base.crypto.go_x509 import certificates, chains, keys
from kubette.stdx.clock import SYSTEM_CLOCK

RECORDED = Path(answers.__file__).with_name("recorded.json")
RECORDED_SEEDS = {"chains": range(700), "handshakes": range(60), "texts": range(150)}
FOLLOWED_GO = (1, 26)


def recorded(kind):
    return dict(zip(RECORDED_SEEDS[kind], json.loads(RECORDED.read_text())[kind], strict=True))


def fresh_seeds(count):
    first = rotation.seed() % 1_000_000 * 1_000_000
    return range(first, first + count)


def of_go(go, kind, seeds):
    if kind == "texts":
        return dict(zip(seeds, go.of_texts(map(cases.pem_text, seeds)), strict=True))
    ask = go.of_chains if kind == "chains" else go.of_handshakes
    return dict(zip(seeds, ask(map(cases.chain, seeds)), strict=True))


def differences(expected, answer):
    ours = {seed: answer(seed) for seed in expected}
    return [f"seed {seed}: {ours[seed]!a}, but Go: {go!a}" for seed, go in expected.items() if ours[seed] != go]


def check_verdicts(expected, ours):
    assert [seed for seed, verdict in ours.items() if verdict.startswith("ok") != expected[seed].startswith("ok")] == []
    assert 0.25 < sum(verdict.startswith("ok") for verdict in ours.values()) / len(ours) < 0.6


def check_words(expected, ours, are_fresh):
    """Where a certificate has several flaws of one kind, Go may name another one. That is rare."""
    found = differences(expected, ours.get)
    assert len(found) <= (1 + len(expected) // 2000 if are_fresh else 0), found[:10]


def check_chains(expected, are_fresh=False):
    ours = {seed: answers.of_chain(cases.chain(seed)) for seed in expected}
    check_verdicts(expected, ours)
    check_words(expected, ours, are_fresh)


def check_handshakes(expected, are_fresh=False):
    ours = {seed: verdict for seed in expected if (verdict := answers.of_handshake(cases.chain(seed)))}
    assert len(ours) > 0.8 * len(expected)
    check_verdicts(expected, ours)
    # OpenSSL refuses some keys before we are asked, and then the words are its own.
    worded_by_us = {seed: expected[seed] for seed, verdict in ours.items() if "x509: " in verdict}
    assert len(worded_by_us) > 0.3 * len(ours)
    check_words(worded_by_us, ours, are_fresh)


@pytest.fixture(scope="module")
def go(tmp_path_factory):
    if go_tools.release()[:2] != FOLLOWED_GO:
        pytest.skip("another release of Go has other words for some errors, and other rules for name constraints")
    return answers.Go(tmp_path_factory.mktemp("go"))


@pytest.fixture
def shaking(monkeypatch):
    monkeypatch.setitem(vars(SYSTEM_CLOCK), "wall", lambda: cases.NOW)


@pytest.mark.slow
def test_chains_get_the_recorded_verdicts():
    check_chains(recorded("chains"))


@pytest.mark.slow
def test_handshakes_get_the_recorded_verdicts(shaking):
    check_handshakes(recorded("handshakes"))


def test_pem_texts_give_the_recorded_blocks():
    assert differences(recorded("texts"), lambda seed: answers.of_text(cases.pem_text(seed))) == []


@pytest.mark.needs("go")
@pytest.mark.slow
@pytest.mark.timeout(1800)  # It computes for a minute, on a core that it shares with other tests.
def test_generated_chains_get_the_verdicts_of_go(go):
    check_chains(of_go(go, "chains", fresh_seeds(10_000)), are_fresh=True)


@pytest.mark.needs("go")
@pytest.mark.slow
def test_generated_handshakes_get_the_verdicts_of_go(go, shaking):
    check_handshakes(of_go(go, "handshakes", fresh_seeds(500)), are_fresh=True)


@pytest.mark.needs("go")
@pytest.mark.slow
def test_generated_pem_texts_give_the_blocks_of_go(go):
    expected = of_go(go, "texts", fresh_seeds(30_000))
    assert differences(expected, lambda seed: answers.of_text(cases.pem_text(seed)))[:10] == []


@pytest.mark.needs("go")
@pytest.mark.slow
def test_the_recorded_verdicts_are_those_of_go(go, request):
    live = {kind: of_go(go, kind, seeds) for kind, seeds in RECORDED_SEEDS.items()}
    if request.config.getoption("--rewrite"):
        RECORDED.write_text(json.dumps({kind: list(found.values()) for kind, found in live.items()}, indent=0) + "\n")
    assert live == {kind: recorded(kind) for kind in RECORDED_SEEDS}


def test_a_crowd_of_cas_that_sign_each_other_costs_a_limited_number_of_signatures(monkeypatch):
    labels = [f"ed25519{mark}" for mark in ("", "'", "''", "'''", "''''", "'''''", "''''''")]
    roots = [cases.authority(encoding.name("ca"), label) for label in labels]
    crowd = []
    for signer in roots:
        crowd += [cases.authority(each.subject, each.key, signer) for each in roots]
    leaf = cases.end_entity(encoding.name("leaf"), "p256", roots[0])
    sent = [certificates.parse(draft.signed()) for draft in (leaf, *crowd)]
    checked = []
    check = keys.signature_problem
    monkeypatch.setattr(keys, "signature_problem", lambda *given: checked.append(given) or check(*given))
    with pytest.raises(chains.Untrusted, match="signature check attempts limit reached"):
        chains.verify(sent, chains.Pool(), cases.NOW)
    assert 0 < len(checked) <= 100
