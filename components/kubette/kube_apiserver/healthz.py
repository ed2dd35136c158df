"""/healthz, /livez, /readyz: one line per check with ?verbose, `ok` without (apiserver's healthz package)."""

from collections.abc import Awaitable, Callable, Collection, Mapping

from kubette.component_base.monitoring.slis import Slis
from kubette.kube_apiserver.filters import answer
from kubette.kube_apiserver.filters.answer import Answer
from kubette.stdx import go_quoting
from kubette.stdx.clock import SYSTEM_CLOCK

Check = Callable[[], Awaitable[str | None]]  # None when healthy, else the reason (which is not shown)


class Health:
    """The checks of one server. Post-start hooks are checks of all three; those of readiness alone are given apart.

    `not_of_life` names checks whose failure no restart of the server would mend: /livez does not have them.
    """

    def __init__(
        self, checks: Mapping[str, Check], readiness: Mapping[str, Check], not_of_life: Collection[str] = ()
    ) -> None:
        self.slis = Slis(SYSTEM_CLOCK.wall())
        self._checks = dict(checks)
        self._readiness = dict(readiness)
        self._of_life = {name: check for name, check in checks.items() if name not in not_of_life}

    async def answer(self, path: str, query: Mapping[str, str], excluded: frozenset[str]) -> Answer:
        """Run the health checks for a path such as `/readyz` or `/readyz/etcd`."""
        endpoint, _, name = path.strip("/").partition("/")
        checks = {"readyz": {**self._checks, **self._readiness}, "livez": self._of_life}.get(endpoint, self._checks)
        if name:
            if name not in checks:
                return answer.text("404 page not found\n", 404)
            reason = await checks[name]()
            return answer.text("ok") if reason is None else answer.text(f"internal server error: {reason}\n", 500)
        lines = []
        failed = False
        for check, run in checks.items():
            if check in excluded:
                lines.append(f"[+]{check} excluded: ok\n")
                continue
            reason = await run()
            self.slis.observe(check, endpoint, is_healthy=reason is None)
            failed = failed or reason is not None
            lines.append(f"[+]{check} ok\n" if reason is None else f"[-]{check} failed: reason withheld\n")
        unknown = sorted(excluded - set(checks))
        if unknown:
            names = ",".join(map(go_quoting.quoted, unknown))
            lines.append(f"warn: some health checks cannot be excluded: no matches for {names}\n")
        if failed:
            return answer.text("".join(lines) + f"{endpoint} check failed\n", 500)
        return answer.text("".join(lines) + f"{endpoint} check passed\n" if "verbose" in query else "ok")
