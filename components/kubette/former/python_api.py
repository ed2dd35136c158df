"""The former forms of the public Python API, as adapters like those in `arguments.py`."""

from typing import Any

from kubette.former.arguments import Present


def delete(present: Present, self: Any, /, *args: Any, **keywords: Any) -> None:
    """Destroy the cluster if there is no argument at all."""
    __tracebackhide__ = True
    if args or keywords:  # Their values must not matter, or a name that is None by mistake would cost the cluster.
        present(self, *args, **keywords)
    else:
        self.destroy()


def listed(present: Present, /, *args: Any, home: Any = None, **keywords: Any) -> Any:
    """Return the clusters if no resource is given. This form works both on the class and on a cluster."""
    __tracebackhide__ = True
    from kubette.library.cluster import Cluster

    is_on_cluster = bool(args) and isinstance(args[0], Cluster)
    given = args[1:] if is_on_cluster else args
    if not given and not keywords:
        return Cluster.open_all(home=home)
    if not is_on_cluster or home is not None:
        raise TypeError('expected Cluster.open_all(home=...) for clusters, or cluster.list("pods") for objects')
    return present(*args, **keywords)


def start(present: Present, self: Any, /, *command: Any, env: Any = None, **changes: Any) -> Any:
    """Spawn a program if there is a command."""
    __tracebackhide__ = True
    if command and not changes:
        return self.spawn(*command, env=env)
    if command or env is not None:
        raise TypeError("start() takes settings of the cluster; use spawn() for a program")
    return present(self, **changes)


def timeout(present: Present, /, *args: Any, timeout_s: float | None = None, **keywords: Any) -> Any:
    """Accept the keyword `timeout_s` for `timeout`."""
    __tracebackhide__ = True
    if timeout_s is None:
        return present(*args, **keywords)
    return present(*args, timeout=timeout_s, **keywords)


def stop(present: Present, self: Any, /, grace_s: Any = ..., **keywords: Any) -> None:
    """Accept the keyword `grace_s` for `timeout`."""
    if grace_s is ...:
        present(self, **keywords)
    else:
        present(self, grace_s, **keywords)
