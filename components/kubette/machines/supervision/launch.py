"""Starts a cluster's supervisor as a daemon, and waits until it is ready or reports an error."""

import contextlib
import fcntl
import os
import signal
import socket

from kubette.machines import builds, layout, spec
from kubette.machines.errors import ClusterError
from kubette.machines.isolation import apparmor, namespaces
from kubette.machines.supervision import machine, supervisor, warm
from kubette.stdx import forking


def start(cluster_dir: layout.Layout, cluster: spec.Cluster, api_socket: socket.socket | None, init: str = "") -> None:
    """Start the supervisor, and wait until its control socket is open. Raises ClusterError."""
    cluster_dir.supervisor_log.parent.mkdir(parents=True, exist_ok=True)
    warm.load()  # This comes before the fork, so that the commands which we run on machines share the imports too.
    # A Ctrl-C waits until there is a supervisor that can be told to stop.
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM, signal.SIGHUP})
    try:
        answer = _fork_daemon(cluster_dir, cluster, api_socket, init)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)
    if answer != "ok":
        raise ClusterError(
            answer or f"the cluster's supervisor ended before it was ready; see {cluster_dir.supervisor_log}"
        )


def _fork_daemon(cluster_dir: layout.Layout, cluster: spec.Cluster, api_socket: socket.socket | None, init: str) -> str:
    """Start the daemon, and return its report: `ok`, or why it cannot run."""
    ready_read, ready_write = os.pipe()

    def detach() -> None:
        os.close(ready_read)
        os.setsid()
        # After a second fork the daemon is not the caller's child, and can never gain a controlling terminal.
        forking.start(lambda: _daemon(cluster_dir, cluster, api_socket, ready_write, init))

    child = forking.start(detach)
    os.close(ready_write)
    os.waitpid(child, 0)
    with os.fdopen(ready_read) as answers:
        return answers.read()


def _daemon(
    cluster_dir: layout.Layout, cluster: spec.Cluster, api_socket: socket.socket | None, ready_fd: int, init: str
) -> int:
    """Run the supervisor until the cluster stops, and return the exit code."""
    import setproctitle

    try:
        setproctitle.setproctitle(f"kubette: cluster {cluster.name}")
        setproctitle.setthreadtitle("kubette")
        keep = {ready_fd} if api_socket is None else {ready_fd, api_socket.fileno()}
        forking.reset(keep)
        os.chdir("/")
        os.umask(0o022)
        machine.redirect_output(machine.open_log(cluster_dir.supervisor_log))
        build = builds.own().encode()  # Finding it takes a moment, and other commands read it once we have the lock.
        lock = os.open(cluster_dir.lock_file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.write(ready_fd, f'cluster "{cluster.name}" is already running'.encode())
            return 1
        os.ftruncate(lock, os.write(lock, build))
        if os.geteuid() != 0:
            namespaces.enter_user_namespace()
        apparmor.maybe_enter_cluster_profile()

        def ready() -> None:
            # This raises if the launcher is gone. Nobody wants the cluster then, and nothing has started yet.
            os.write(ready_fd, b"ok")
            os.close(ready_fd)

        supervisor.Supervisor(cluster_dir, cluster, api_socket, init).run(ready)
        return 0
    except BaseException as error:
        import traceback

        with contextlib.suppress(OSError):  # The launcher may have its answer already.
            os.write(ready_fd, str(error).encode())
        if isinstance(error, OSError):  # The host is at fault, or the launcher is gone.
            os.write(2, f"error: {error}\n".encode())
        else:
            traceback.print_exception(error)
        return 1
