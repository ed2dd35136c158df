"""What a session does with an operation that fails or was interrupted."""

import dataclasses
import io

import pytest

from kubette.cluster import lifecycle
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import journal, lock, operation, report, session
from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.machines.host import ownership


class Killed(BaseException):
    """Like SIGKILL, this leaves no chance to clean up."""


@dataclasses.dataclass
class Touch(operation.Operation):
    """Makes the files a, b and c, and is committed after b."""

    faults: dict = dataclasses.field(default_factory=dict, metadata=operation.TRANSIENT)

    def command(self):
        return "touch"

    def steps(self):
        return {name: lambda name=name: self._touch(name) for name in "abc"}

    def _touch(self, name):
        (self.cluster_dir.root / name).write_text("")
        if name in self.faults:
            raise self.faults[name]

    def is_committed(self):
        return "b" in self.done

    def loss(self):
        return (self.cluster_dir.root / "a").read_text()

    def undo(self):
        for path in self.cluster_dir.root.glob("[abc]"):
            path.unlink()


@pytest.fixture
def cluster_dir(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    monkeypatch.setitem(operation.KINDS, "touch", f"{__name__}:Touch")
    made = layout.of("kubette")
    ownership.claim(made.root)
    cluster = spec.plan("kubette", 1, 2, "v1.37.1")
    made.save(dataclasses.replace(cluster, initialized=True, joined=("controlplane", "node01", "node02")))
    return made


def touch(cluster_dir, step, fault):
    with pytest.raises(type(fault)), session.recovered(cluster_dir, Progress()) as current:
        current.run(Touch(cluster_dir, Progress(), {step: fault}))


def files(cluster_dir):
    return "".join(sorted(path.name for path in cluster_dir.root.glob("[abc]")))


def recovered(cluster_dir):
    with session.recovered(cluster_dir, Progress()):
        assert journal.read(cluster_dir) == []
    return files(cluster_dir)


@pytest.mark.parametrize("fault", [Killed(), KeyboardInterrupt(), CommandError("no")])
@pytest.mark.parametrize(("step", "outcome"), [("a", ""), ("b", ""), ("c", "abc")])
def test_an_operation_ends_whole_or_not_at_all(cluster_dir, step, fault, outcome):
    touch(cluster_dir, step, fault)
    assert bool(report.lines(cluster_dir)) is (isinstance(fault, Killed) or step == "c")
    assert recovered(cluster_dir) == outcome


def test_what_the_user_has_put_to_use_is_finished_and_not_rolled_back(cluster_dir):
    touch(cluster_dir, "b", Killed())
    (cluster_dir.root / "a").write_text("a thesis")
    questions = []
    assert not lifecycle.abandon(cluster_dir, Progress(), questions.append, force=False)
    assert questions == ['rolling back "kubette touch" loses a thesis']
    assert recovered(cluster_dir) == "abc"


def test_each_error_of_a_stuck_operation_names_the_next_remedy_and_the_last_one_works(cluster_dir):
    touch(cluster_dir, "c", Killed())
    (cluster_dir.root / "c").unlink()
    (cluster_dir.root / "c").mkdir()
    with pytest.raises(CommandError, match='"kubette abandon" gives it up'):
        recovered(cluster_dir)
    with pytest.raises(CommandError, match='"kubette abandon --force" forgets it'):
        lifecycle.abandon(cluster_dir, Progress(), bool, force=False)
    assert lifecycle.abandon(cluster_dir, Progress(), bool, force=True)
    assert "c" in recovered(cluster_dir)


@pytest.mark.parametrize("text", ["{", "7", "[7]", '[{"kind": "levitate", "command": "levitate"}]'])
def test_a_journal_that_cannot_be_understood_stops_operations_but_not_a_purge(cluster_dir, text):
    cluster_dir.journal_file.write_text(text)
    with pytest.raises(CommandError, match="its record is damaged, or a later release"):
        recovered(cluster_dir)
    lifecycle.delete(cluster_dir)
    assert not cluster_dir.root.exists()


@pytest.mark.slow
def test_a_second_operation_names_the_first_and_does_not_wait_for_ever(cluster_dir, monkeypatch):
    monkeypatch.setattr(lock, "WAIT_S_MAX", 0.0)
    touch(cluster_dir, "b", Killed())
    output = io.StringIO()
    with session.locked(cluster_dir, Progress()):
        assert "is under way" in report.lines(cluster_dir)[0]
        with pytest.raises(CommandError, match=r'"kubette touch" \(pid \d+\) is still working'):
            lock.Lock(cluster_dir, Progress(output))
    assert output.getvalue().startswith('Waiting for "kubette touch"')
