"""Which release these programs say they are: the one that our etcd reports."""

from kubette.component_base.cli.command_tree import Command
from kubette.etcdctl import own_release
from kubette.etcdctl.context import Context


def release() -> tuple[str, str]:
    """Return the client's version and its API version, such as `3.6.5` and `3.6`."""
    server = own_release.number()
    return server, ".".join(server.split(".")[:2])


def since(minor: str) -> bool:
    """Return whether this client's release is at least `minor`, such as `3.5`."""
    return own_release.since(minor)


def _print(program: str) -> Command:
    def run(context: Context) -> None:
        server, api = release()
        print(f"{program} version: {server}\nAPI version: {api}")

    return Command("version", f"Show which release {program} is, without asking a server", run)


ETCDCTL = _print("etcdctl")
ETCDUTL = _print("etcdutl")
