"""Pure: decides the page's top line, which says whether the cluster works."""

from kubette.tools.ui import problems
from kubette.tools.ui.problems import BUSY, DEGRADED, FAILING, Problem
from kubette.tools.ui.things import Listed, Operation, Things, Verdict

OK = "ok"
LISTED_MAX = 50
_GRAVEST_FIRST = (FAILING, DEGRADED, BUSY)
_HEADLINES = {
    FAILING: "The cluster does not work.",
    DEGRADED: "The cluster is degraded.",
    BUSY: "Not everything is known to work.",
}
_HEADLINES_OF_APPLICATIONS = {
    FAILING: "An application is down.",
    DEGRADED: "An application is degraded.",
    BUSY: "An application is starting.",
}


class Judge:
    """Remembers since when each problem has lasted, so that a passing one raises no alarm."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, str], float] = {}
        self._failures: set[str] = set()
        self._level = BUSY

    def judge(self, things: Things, now: float, unknown: str = "") -> Verdict:
        """Return the verdict. `unknown` says what has yet to be looked at before the cluster can be said to work."""
        if operation := things.one(Operation):
            self._since = {}
            return self._said(BUSY, f'"kubette {operation.command}" is under way.', [])
        found = [self._as_before(each) for each in problems.find(things, now)]
        self._since = {(each.id, each.level): self._since.get((each.id, each.level), now) for each in found}
        counted = [each for each in found if now - self._since[each.id, each.level] >= each.patience_s]
        if counted:
            counted.sort(key=lambda each: _GRAVEST_FIRST.index(each.level))
            gravest = counted[0]
            headlines = _HEADLINES_OF_APPLICATIONS if gravest.is_of_application else _HEADLINES
            return self._said(gravest.level, headlines[gravest.level], counted)
        # Patience keeps a green line green. It must not turn another line green.
        if unknown or (found and self._level != OK):
            return self._said(BUSY, unknown or "The cluster is changing.", [])
        return self._said(OK, "The cluster works.", [])

    def _as_before(self, problem: Problem) -> Problem:
        """What has failed is not mended by a new attempt to start it."""
        return problem._replace(level=FAILING) if problem.id in self._failures and problem.level == BUSY else problem

    def _said(self, level: str, headline: str, counted: list[Problem]) -> Verdict:
        self._level = level
        self._failures = {each.id for each in counted if each.level == FAILING}
        listed = [
            Listed(level=each.level, text=each.text, about=each.about, tried_at=each.tried_at)
            for each in counted[:LISTED_MAX]
        ]
        alarms = sum(each.level != BUSY for each in counted)
        return Verdict(level=level, headline=headline, problems=listed, count=len(counted), alarms=alarms)
