"""`kubette clock` on a cluster that is down: what it prints and refuses, what it keeps, `date`, and the renewal at a
start.
"""

import base64
import datetime
import json
import subprocess
from pathlib import Path

import pytest
from cryptography import x509
from hypothesis import given
from hypothesis import strategies as st

from harness.images import debian_images
from kubette.cli.__main__ import main
from kubette.cluster.clock import certificates, spans, start
from kubette.cluster.clock.api import Clock
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import hard_way, hard_way_certificates, hard_way_files, tree_writer
from kubette.component_base import version
from kubette.kubeadm.certificates import pki
from kubette.machines import layout, spec
from kubette.machines.commands import date
from kubette.machines.disk import clocks
from kubette.stdx.clock import utc_now
from kubette.stdx.clock_setting import UNSET


@pytest.fixture
def cluster_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> layout.Layout:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    made = layout.of("kubette")
    made.root.mkdir()
    made.save(spec.plan("kubette", 1, 1, version.DEFAULT_VERSION))
    return made


def test_looking_at_the_clock_leaves_it_unset(cluster_dir: layout.Layout, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["clock"]) == 0
    assert capsys.readouterr().out.splitlines()[1:] == ["Offset:  +0s", "Speed:   1"]
    clocks.prepare(cluster_dir, "node01")
    assert clocks.read(cluster_dir) is clocks.read(cluster_dir, "node01") is UNSET


def test_steps_add_up_and_machines_keep_their_skews(
    cluster_dir: layout.Layout, capsys: pytest.CaptureFixture[str]
) -> None:
    Clock(cluster_dir).skew("node01", -90)
    assert main(["clock", "+1d"]) == main(["clock", "+1h30m"]) == 0
    assert capsys.readouterr().out.splitlines()[-3:] == ["Offset:  +1d1h30m", "Speed:   1", "Skew:    node01 -1m30s"]
    assert main(["clock", "-o", "json"]) == 0
    told = json.loads(capsys.readouterr().out)
    assert (told["offsetSeconds"], [machine["skewSeconds"] for machine in told["machines"]]) == (91800, [0, -90])
    assert (clocks.prepare(cluster_dir, "controlplane") / "faketime").read_text() == "+91800\n"
    assert (clocks.prepare(cluster_dir, "node01") / "faketime").read_text() == "+91710\n"


def test_going_down_ends_a_speed_and_takes_no_time_back(cluster_dir: layout.Layout) -> None:
    clock = Clock(cluster_dir)
    clock.set_speed(1000)
    before = clock.now()
    clocks.calm(cluster_dir)
    assert clock.setting().speed == 1
    assert clock.now() > before


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (["-5m"], "only goes forward"),
        (["+0s"], "only goes forward"),
        (["5m"], "begins with a plus: +5m"),
        (["+5"], 'invalid duration "+5"'),
        (["+"], 'invalid duration "+"'),
        (["+101y"], "at most 100 years"),
        (["+1m", "+2m"], "got 2 arguments"),
        (["--speed=0"], "from 1 to 1000"),
        (["--speed=nan"], "speed"),
        (["--speed=5", "+101y"], "at most 100 years"),
        (["--speed=1001", "+1m"], "from 1 to 1000"),
        (["-o", "yaml"], "allowed formats are: json"),
        (["--name=other"], 'no cluster "other" found'),
    ],
)
def test_what_is_refused_changes_nothing(
    cluster_dir: layout.Layout, capsys: pytest.CaptureFixture[str], words: list[str], cause: str
) -> None:
    assert main(["clock", *words]) == 1
    assert cause in capsys.readouterr().err
    assert clocks.read(cluster_dir) is UNSET


def test_a_damaged_setting_and_an_unknown_machine_are_named(
    cluster_dir: layout.Layout, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(CommandError, match='machine "node09" not found'):
        Clock(cluster_dir).skew("node09", 1)
    Clock(cluster_dir).step(1)
    (clocks.folder(cluster_dir) / "setting").write_bytes(b"1 2 \xff")
    assert main(["clock"]) == 1
    assert f"cannot read the clock's setting {clocks.folder(cluster_dir)}/setting" in capsys.readouterr().err


@given(st.integers(-(10**10), 10**10))
def test_a_span_is_read_as_it_was_written(seconds: int) -> None:
    assert spans.parse(spans.text(seconds)) == seconds


@given(st.text("+-.019ydhmsu ", max_size=12))
def test_any_text_is_a_span_or_refused_in_one_way(text: str) -> None:
    try:
        assert isinstance(spans.parse(text), float)
    except ValueError as error:
        assert str(error).startswith("invalid duration")  # noqa: PT017  either outcome is right


@pytest.mark.parametrize(
    ("words", "printed"),
    [
        (["-u", "+%F %T"], "2033-05-18 03:33:20"),
        (["-uIseconds"], "2033-05-18T03:33:20+00:00"),
        (["-u", "--iso-8601=minutes"], "2033-05-18T03:33+00:00"),
        (["-ud", "5 minutes ago", "+%F %T"], "2033-05-18 03:28:20"),
        (["-u", "--date=2020-02-03", "+%F"], "2020-02-03"),
        (["-u", "-d", "@0", "+%F"], "1970-01-01"),
    ],
)
def test_date_tells_the_clusters_time_unless_it_is_asked_for_another(words: list[str], printed: str) -> None:
    assert subprocess.check_output(["date", *date.arguments("date", words, 2e9)], text=True).strip() == printed


@pytest.mark.parametrize(
    ("words", "printed"), [(["-u", "+%F %T"], "2033-05-18 03:33:20"), (["-ud", "@0", "+%F"], "1970-01-01")]
)
@pytest.mark.more  # It needs a program that only scripts/test --judges fetches.
def test_the_date_of_busybox_gets_whole_seconds(tmp_path: Path, words: list[str], printed: str) -> None:
    program = tmp_path / "date"
    program.symlink_to(debian_images.busybox_program())
    assert (
        subprocess.check_output([program, *date.arguments(str(program), words, 2e9 + 0.5)], text=True).strip()
        == printed
    )


@pytest.mark.slow
@pytest.mark.parametrize("years", [2, 11])
def test_a_start_renews_what_has_ended_also_without_kubeadm(
    cluster_dir: layout.Layout, years: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    new_keys = pki.new_keys
    monkeypatch.setattr(pki, "new_keys", lambda count: new_keys(count, "ECDSA-P256"))  # RSA takes seconds
    cluster = spec.plan("kubette", 1, 1, version.DEFAULT_VERSION, style="systemd")
    cluster_dir.save(cluster)
    pairs = hard_way_certificates.issue(cluster, utc_now())
    for machine in cluster.machines:
        tree_writer.write(
            cluster_dir.machine_root(machine.name),
            hard_way_files.tree(cluster, machine, pairs, hard_way.unit_texts(), "", bytes(32)),
        )
    assert certificates.renew(cluster_dir, cluster) == 0
    Clock(cluster_dir).step(years * spans.YEAR_S)
    admin = cluster_dir.machine_root("controlplane") / cluster.admin_kubeconfig
    assert certificates.ended(cluster_dir)

    assert certificates.renew(cluster_dir, cluster) > 0
    assert certificates.ended(cluster_dir) == []
    assert admin.stat().st_mode & 0o777 == 0o600
    folder = cluster_dir.machine_root("controlplane") / hard_way_files.KUBERNETES
    for leaf_stem, authority_stem in (("kube-api-server", "ca"), ("front-proxy-client", "front-proxy-ca")):
        leaf, authority = (
            x509.load_pem_x509_certificate((folder / f"{stem}.crt").read_bytes())
            for stem in (leaf_stem, authority_stem)
        )
        leaf.verify_directly_issued_by(authority)
        assert leaf.public_key() == x509.load_pem_x509_certificate(pairs[leaf_stem][0]).public_key()
        assert leaf.not_valid_before_utc < utc_now() < leaf.not_valid_after_utc - datetime.timedelta(days=365 * years)


def test_a_start_renews_what_has_expired_in_real_time_with_its_copies(cluster_dir: layout.Layout) -> None:
    long_ago = utc_now() - datetime.timedelta(days=400)
    ca_key, key = pki.new_keys(2, "ECDSA-P256")
    authority = pki.new_authority("kubernetes", ca_key, long_ago)
    admin = pki.sign(pki.Leaf("admin", "ca", "admin", client=True), key, authority, long_ago)
    copies = ("etc/kubernetes/admin.conf", "root/.kube/config", "home/jane/.kube/config")
    tree = hard_way_files.Tree()
    tree.add_pair("etc/kubernetes/pki/ca", (pki.pem(authority.certificate), pki.key_pem(ca_key)))
    for path in copies:
        tree.add(path, b"client-certificate-data: " + base64.b64encode(pki.pem(admin)))
    root = cluster_dir.machine_root("controlplane")
    tree_writer.write(root, tree)

    start.renew_certificates(cluster_dir, cluster_dir.load(), Progress())

    for path in copies:
        renewed = x509.load_pem_x509_certificate(base64.b64decode((root / path).read_text().split()[1]))
        renewed.verify_directly_issued_by(authority.certificate)
        assert renewed.not_valid_after_utc > utc_now()
