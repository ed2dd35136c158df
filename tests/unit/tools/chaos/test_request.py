"""What the words of `kubette chaos` mean, and which are refused."""

import pytest

from kubette.cli.__main__ import main
from kubette.component_base.cli.flags import FlagError
from kubette.machines import spec
from kubette.tools.chaos import names, request, sides

CLUSTER = spec.plan("some", 3, 2, "v1.34.0")
ROUTES = {f"10.244.{each.index}.0/24": each.address for each in CLUSTER.machines}


@pytest.mark.parametrize(
    ("line", "meant"),
    [
        ("kill etcd --leader", {"target": "etcd", "leader": True, "machines": (), "signal": "KILL"}),
        (
            "kill apiserver cp1,cp2 --signal 15",
            {"target": "kube-apiserver", "machines": ("cp1", "cp2"), "signal": "TERM"},
        ),
        ("pause kubelet --machine w1 --for 1m", {"machines": ("w1",), "for_s": 60}),
        ("partition cp1 / cp2,cp3", {"machines": ("cp1",), "peers": ("cp2", "cp3"), "one_way": False}),
        ("partition cp1/cp2, cp3 --one-way", {"machines": ("cp1",), "peers": ("cp2", "cp3"), "one_way": True}),
        ("link w1 --loss 30% --delay 100ms", {"peers": (), "loss": 0.3, "delay": 0.1}),
        ("disk cp1 full", {"machines": ("cp1",), "mode": "full"}),
        ("disk cp1,w2 lose-unsynced --path /srv", {"machines": ("cp1", "w2"), "path": "/srv"}),
        ("disk cp1 cut --bytes 1Ki", {"bytes": 1024}),
        ("clock cp1 -1h", {"machines": ("cp1",), "step_s": -3600}),
        ("clock --drift -10%", {"machines": (), "drift": -0.1}),
        ("limit etcd cp1 --memory 64Mi --cpu 5%", {"memory": 64 << 20, "cpu": 0.05}),
        ("--name some kill etcd -o json", {"words": ("kill", "etcd")}),
    ],
)
def test_a_line_means(line, meant):
    asked = request.parse(line.split())
    assert {name: getattr(asked, name) for name in meant} == meant


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("", "expected 'kubette chaos kill|"),
        ("smash etcd", 'unknown command "smash"'),
        ("kill", "expected 'kubette chaos kill TARGET [MACHINES]'"),
        ("kill kubelet --leader", "kubelet has no leader"),
        ("kill etcd cp1 --leader", "exclude each other"),
        ("kill etcd --loss 5%", "--loss has no meaning for kill"),
        ("kill etcd --signal STOP", "must be one of KILL"),
        ("kill etcd --for 0s", "must be more than 0"),
        ("partition cp1 cp2", "as in: kubette chaos partition cp1 / cp2,cp3"),
        ("partition cp1 / cp2 / cp3", "as in:"),
        ("partition cp1 /", "as in:"),
        ("link cp1 / cp2", "link needs at least one of --loss"),
        ("link cp1 --loss 30", "such as 30%"),
        ("link cp1 --loss 101%", "such as 30%"),
        ("disk cp1,w2 full", "full takes one machine"),
        ("disk cp1 lose-unsynced --for 1s", "--for has no meaning for lose-unsynced"),
        ("disk cp1 melt", 'unknown fault "melt" of a disk'),
        ("disk cp1 full --delay 1s", "--delay has no meaning for full"),
        ("disk cp1 flip --path etc", "must be an absolute path"),
        ("clock cp1", "as in: kubette chaos clock cp1 +1h"),
        ("clock cp1 +1 ", "invalid duration"),
        ("limit etcd --memory lots", "quantities must match"),
        ("storm --one-way", "--one-way has no meaning for storm"),
        ("kill etcd --name nowhere", 'no cluster "nowhere" found'),
    ],
)
def test_a_mistake_is_named(line, said, capsys, monkeypatch, tmp_path):
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    assert main(["chaos", *line.split()]) == 1
    assert said in capsys.readouterr().err


def test_only_faults_can_be_injected():
    with pytest.raises(FlagError, match='"heal" is not a fault'):
        request.parse(["heal"])


def test_machines_have_short_names():
    assert names.machines(CLUSTER, ["cp1", "cp3", "w2", "node1", "node01"]) == (
        "controlplane",
        "controlplane03",
        "node02",
        "node01",
    )
    for unknown in ("cp0", "cp4", "w3"):
        with pytest.raises(spec.SpecError, match=f'machine "{unknown}" not found .* controlplane02'):
            names.machines(CLUSTER, [unknown])


def test_a_side_is_its_machines_and_their_pods():
    left, right = sides.resolve(CLUSTER, ["cp1"], ["cp2", "cp3"])
    assert sides.addresses(CLUSTER, ROUTES, right, left) == sides.ranges(
        ["192.168.56.12/31", "10.244.1.0/24", "10.244.2.0/24"]
    )


def test_who_is_cut_from_all_control_planes_is_cut_from_their_load_balancer():
    left, right = sides.resolve(CLUSTER, ["w1"], ["cp1", "cp2", "cp3"])
    assert sides.addresses(CLUSTER, {}, right, left) == sides.ranges(f"192.168.56.{last}" for last in range(10, 14))


def test_one_side_stands_against_everybody_and_nobody_on_both():
    assert sides.resolve(CLUSTER, ["cp1", "cp2", "cp3"], [])[1] == ("node01", "node02", "gateway")
    with pytest.raises(names.ChaosError, match="controlplane is on both sides"):
        sides.resolve(CLUSTER, ["cp1"], ["controlplane"])


def test_the_two_ways_of_a_link_do_not_overlap():
    one, other = sides.ranges(["10.0.0.1"]), sides.ranges(["10.0.0.2"])
    assert not sides.overlap(sides.directions(one, other, one_way=True), sides.directions(other, one, one_way=True))
    assert sides.overlap(sides.directions(one, other, one_way=True), sides.directions(other, one, one_way=False))
