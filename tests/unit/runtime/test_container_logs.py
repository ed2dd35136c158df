"""How `crictl logs` follows a file that the runtime writes and the kubelet rotates."""

from types import SimpleNamespace

from kubette.cri import api_pb2
from kubette.runtime.crictl import container_logs


def test_following_misses_neither_a_half_written_line_nor_a_rotation(tmp_path, monkeypatch, capsys):
    log = tmp_path / "0.log"
    log.write_text("t stdout F old\nt stdout F ha")
    status = api_pb2.ContainerStatus(log_path=str(log), state=api_pb2.CONTAINER_RUNNING)

    def rotate_and_end(_):
        with log.open("a") as file:
            file.write("lf\n")
        log.rename(tmp_path / "0.log.1")
        log.write_text("t stdout F last\n")
        status.state = api_pb2.CONTAINER_EXITED

    monkeypatch.setattr(container_logs, "time", SimpleNamespace(sleep=rotate_and_end))
    unset = dict.fromkeys(("stream", "since", "reopen", "previous", "timestamps"), "")
    options = SimpleNamespace(args=["id"], changed=set(), follow=True, tail=0, limit_bytes=-1, **unset)
    container_logs.logs(SimpleNamespace(container_status=lambda _: status), options)
    assert capsys.readouterr().out == "half\nlast\n"
