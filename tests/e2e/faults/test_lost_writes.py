"""After `chaos disk lose-unsynced`, a power cut loses what was not synced, and nothing else."""

import ast
import os
import re
from pathlib import Path

import psutil
import pytest

import kubette
from harness.faults.power_cuts import asynchronous
from harness.processes.eventually import eventually
from harness.samples import unsynced_cases
from kubette.machines import layout

# /usr is an overlay.
PLACES = (("node01", "/srv/cases"), ("node01", "/usr/local/cases"), ("controlplane", "/root/my cases"))
SYNC_AND_LOSE = (
    "append-after-sync", "replace-file-synced", "overwrite-synced-without-names", "lost-name", "unchanged-file-synced",
    "rename-then-fdatasync",
)  # fmt: skip


@pytest.fixture(scope="module")
def from_host(tmp_path_factory):
    return tmp_path_factory.mktemp("mounted")


@pytest.fixture(scope="module")
def own(new_cluster, from_host):
    made = new_cluster("lost-writes")
    made.up("--machines-only", "--workers=1", f"--mount={from_host}:/srv/host")
    yield made
    made.remove()


def run_cases(own, action, cases):
    program = Path(unsynced_cases.__file__).read_text()
    printed = [own("ssh", machine, "--", "python3", "-", action, top, *cases, stdin=program) for machine, top in PLACES]
    return list(map(ast.literal_eval, printed))


def arm(own, *flags):
    return own("chaos", "disk", "w1", "lose-unsynced", *flags).split()[1]


def cut(own, machines="w1"):
    proof = own("chaos", "kill", machines)
    own("chaos", "heal")
    return proof


def tracer_of(own):
    children = psutil.Process(own.status()["pid"]).children()
    return next(child for child in children if "tracer of node01" in " ".join(child.cmdline()))


def test_two_machines_are_left_as_ext4_would_leave_them(own):
    # One case's sync would keep the names of an earlier one. So the cases that lose names or sizes come last, and
    # those that sync before they do so are left to tests/component/faults/test_ext4_power_cut.py.
    cases = {name: case for name, case in unsynced_cases.CASES.items() if name not in SYNC_AND_LOSE}
    syncing = [name for name, (_, left) in cases.items() if left]
    run_cases(own, "prepare", cases)
    own("chaos", "disk", "cp1,w1", "lose-unsynced")
    run_cases(own, "play", syncing)
    run_cases(own, "play", cases.keys() - syncing)
    proof = cut(own, "cp1,w1")
    for outcomes in run_cases(own, "outcome", cases):
        assert outcomes == {name: left for name, (_, left) in cases.items()}
    assert "kept:" not in proof
    assert "not tested on node01: python3 mapped files, and its writes through mmap may have been kept" in proof
    assert len(proof) < 1500
    for report in re.findall(r"; ([^;]*) has the whole list", proof):
        assert "cases/mode/old" in Path(report).read_text()
    assert proof.count("has the whole list") == 2


def test_the_proof_names_the_files_and_their_bytes_in_the_chosen_directory(own):
    own.typed("node01", "mkdir /srv/a && cd /srv/a && for each in log gone from; do echo 1 > $each; done")
    number = arm(own, "--path=/srv/a")
    own.typed(
        "node01", "cd /srv/a && echo 22 >> log && echo 3 > $'n\\xff\\n' && rm gone && mv from to && echo 4 > ../ab"
    )
    proof = (
        "node01 lost 5 unsynced bytes in 4 files: /srv/a/log (3 bytes), "
        "/srv/a/n\\xff\\n (2 bytes and its creation), /srv/a/gone (its deletion), "
        "/srv/a/to (its rename from /srv/a/from)\n"
    )
    assert own("machine", "kill", "node01") == f'machine "node01" killed\n{proof}'
    assert own("chaos", "wait", number) == f"fault {number} hit: {proof}"
    own("machine", "start", "node01")
    assert own.typed("node01", "cat /srv/ab /srv/a/*").split() == ["4", "1", "1", "1"]
    eventually(lambda: own("chaos", "list") == "No faults in force.\n")


def test_python_gets_the_proof_as_values_and_what_was_not_tested_comes_first(own):
    program = "import mmap, os; [mmap.mmap(os.open(name, os.O_RDWR), 0) for name in ('index1', 'index2')]"
    own.typed("node01", "echo 1 | tee index1 index2")
    chaos = kubette.Chaos(layout.Layout(own.home / own.name))
    with chaos.disk("node01", "lose-unsynced", path="/root") as loss:
        own.on("node01", "python3", "-c", program)
        own.typed("node01", "for each in 1 2 3 4 5 6; do echo 1 > note$each; done")
        kill = chaos.kill("node01")
    kill.heal()
    reason = "python3 mapped files, and its writes through mmap may have been kept"
    assert kill.proof.startswith(
        f"not tested on node01: {reason} (/root/index1 and 1 more); node01 is off; node01 lost"
    )
    assert "/root/note4 (2 bytes and its creation) and 2 more; " in kill.proof
    for fault in (loss, kill):
        assert fault.untested == (kubette.Untested("node01", reason, ("/root/index1", "/root/index2")),)
        assert fault.losses == tuple(kubette.Loss("node01", f"/root/note{n}", 2, "its creation") for n in range(1, 7))


@pytest.mark.needs("git")
def test_a_git_repository_stays_sound(own):
    git = "git -C repository -c user.name=a -c user.email=a@example.test -c core.fsync=all"
    own.typed("node01", f"git init -q repository && {git} commit -q --allow-empty -m 0")
    arm(own, "--path=/root")
    own.typed("node01", f"for n in 1 2 3; do echo $n > repository/$n && {git} add . && {git} commit -qm $n; done")
    cut(own)
    assert own.typed("node01", f"{git} fsck --no-dangling 2>/dev/null && {git} log --format=%s | cat").split() == [
        *"210"
    ]


def test_the_hosts_files_in_usr_come_back(own):
    listing = "cd /usr/bin && md5sum tac rev nl od && stat -c %a nl"
    before = own.typed("node01", listing)
    arm(own)
    own.typed("node01", "cd /usr/bin && rm tac && mv rev moved && chmod 700 nl && echo more >> od")
    cut(own)
    assert own.typed("node01", listing) == before
    own.refused("node01", "ls /usr/bin/moved")


def test_a_directory_of_the_host_is_never_changed(own, from_host):
    (from_host / "old").write_text("old\n")
    own.typed("node01", "ln -s /srv/host /srv/link && mkdir /srv/bound && mount --bind /srv/host /srv/bound")
    for path in ("/srv/host", "/srv/link", "/srv/bound", "/var/shared-volumes"):
        refused = own.run("chaos", "disk", "w1", "lose-unsynced", f"--path={path}")
        assert f"{path} is mounted from the host" in refused.stderr
    arm(own, "--path=/srv")
    own.typed("node01", "cd /srv && echo more >> host/old && mv link/old link/moved && echo new > bound/new")
    assert "node01 lost nothing" in cut(own)
    assert {path.name: path.read_text() for path in from_host.iterdir()} == {"moved": "old\nmore\n", "new": "new\n"}


@pytest.mark.parametrize("command", ["sync", "sync -f /etc"])
def test_a_sync_of_the_whole_disk_keeps_all_before_it(own, command):
    arm(own, "--path=/root")
    own.typed("node01", f"echo {command} > whole && {command} && echo later >> whole")
    own("chaos", "pause", "w1")
    own("machine", "kill", "node01")
    own("machine", "start", "node01")
    own("chaos", "heal")
    assert own.typed("node01", "cat whole").strip() == command


def test_threads_that_write_at_once_keep_what_each_has_synced(own):
    program = """
import os, threading
def work(name):
    os.mkdir(name)
    for number in range(30):
        with open(f"{name}/next", "w") as file:
            print(number, file=file, flush=True)
            os.fsync(file.fileno())
        if number == 29:
            all_have_synced.wait()
        os.rename(f"{name}/next", f"{name}/state")
        if number == 20:
            os.link(f"{name}/state", f"{name}/saved")
            os.fsync(os.open(name, os.O_RDONLY))
    open(f"{name}/saved", "w")
all_have_synced = threading.Barrier(6)
for name in "abcdef":
    threading.Thread(target=work, args=[f"thread-{name}"]).start()
"""
    arm(own, "--path=/root")
    own.on("node01", "python3", "-c", program)
    assert "kept" not in cut(own)
    assert own.typed("node01", "cat thread-*/*").split() == ["29", "20", "28"] * 6


def test_a_process_that_could_sync_unseen_keeps_its_changes(own):
    program = "import ctypes, os; f = os.open('ring', os.O_RDWR | os.O_CREAT); os.write(f, b'a'); "
    program += "ctypes.CDLL(None).syscall(426, -1, 0, 0, 0, 0, 0); os.write(f, b'b')"
    arm(own, "--path=/root")
    own.on("node01", "python3", "-c", program)
    assert "python3 uses io_uring, so all its changes were kept" in cut(own)
    assert own.typed("node01", "cat ring") == "ab"


def with_a_ring_like_libuvs(own, program):
    try:
        os.close(asynchronous.RingWithoutArray().fd)
    except OSError as error:
        pytest.skip(f"this kernel makes no such ring: {error}")
    own("ssh", "node01", "--", "python3", "-", stdin=Path(asynchronous.__file__).read_text() + program)


def test_a_ring_that_the_kernel_does_not_list_syncs_only_its_own_file(own):
    program = """
made = RingWithoutArray()
synced, unsynced = (os.open(name, os.O_RDWR | os.O_CREAT) for name in ("by-ring", "beside-ring"))
os.write(synced, b"a")
os.write(unsynced, b"b")
made.submit(*[(RING_NOP, -1)] * (made.SLOTS - 1))
# These two requests take the last slot and the first.
made.submit((RING_NOP, -1), (RING_FSYNC, synced))
os.write(synced, b"c")
"""
    arm(own, "--path=/root")
    with_a_ring_like_libuvs(own, program)
    assert "io_uring" not in cut(own)
    assert own.typed("node01", "cat by-ring beside-ring") == "a"


def test_an_unlisted_request_that_could_change_a_file_keeps_the_changes(own):
    program = """
file = os.open("allocated", os.O_RDWR | os.O_CREAT)
os.write(file, b"a")
RingWithoutArray().submit((RING_NOP, -1), (RING_FALLOCATE, file))
"""
    arm(own, "--path=/root")
    with_a_ring_like_libuvs(own, program)
    assert "python3 uses io_uring, so all its changes were kept" in cut(own)
    assert own.typed("node01", "cat allocated") == "a"


@pytest.mark.parametrize("ending", ["heal", "reboot", "down", "tracer"])
def test_nothing_is_lost_if_the_fault_ends_in_another_way(own, ending):
    own.typed("node01", "echo old > victim")
    arm(own)
    own.typed("node01", f"echo new > {ending} && rm victim")
    if ending == "heal":
        assert "no power cut has lost anything" in own("chaos", "heal")
    elif ending == "reboot":
        own("machine", "reboot", "node01")
    elif ending == "down":
        # The unit delays the shutdown, so the machine's power is cut.
        unit = "[Service]\nExecStart=/bin/sleep 999\nExecStop=/bin/sleep 999"
        own.typed("node01", f"echo '{unit}' > /etc/systemd/system/slow.service")
        own.typed("node01", "systemctl daemon-reload && systemctl start slow")
        own("down")
        own.up()
    else:
        tracer_of(own).kill()
        eventually(lambda: "has died, so a power cut would lose nothing" in own("chaos", "list"))
        assert "has lapsed: kubette chaos disk" in own("status")
    proof = cut(own)
    assert " lost " not in proof
    assert ("not tested on node01: the fault lose-unsynced had lapsed" in proof) == (ending == "tracer")
    assert own.typed("node01", f"test ! -e victim && cat {ending}") == "new\n"


def test_a_cut_that_is_interrupted_damages_no_synced_file(own):
    def write_all(line):
        own.on("node01", "python3", "-c", f"import os\nos.chdir('/srv/many')\nfor n in map(str, range(2000)): {line}")

    many = own.home / own.name / "machines/node01/srv/many"
    own.typed("node01", "mkdir /srv/many")
    write_all("open(n, 'w').write('synced')")
    arm(own, "--path=/srv/many")
    write_all("open(n, 'a').write(' and more')")
    tracer = tracer_of(own)
    init = next(each["pid"] for each in own.status()["machines"] if each["name"] == "node01")
    psutil.Process(init).kill()
    while (many / "0").stat().st_size > len("synced") and tracer.is_running():
        pass  # Any pause would let the tracer finish.
    tracer.kill()
    eventually(lambda: own.run("machine", "start", "node01").returncode == 0)
    own("chaos", "heal")
    assert {(many / str(n)).read_text() for n in range(2000)} <= {"synced", "synced and more"}
