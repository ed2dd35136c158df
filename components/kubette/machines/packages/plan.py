"""Pure: what `install` and `upgrade` are going to do, and apt's messages about it."""

import fnmatch
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.machines.packages import debian_version
from kubette.machines.packages.catalog import Catalog, Offer

SCREEN_WIDTH = 80


class PlanError(Exception):
    """A package or version is unavailable. `notes` go to standard output, and `errors` to standard error."""

    def __init__(self, notes: Sequence[str], errors: Sequence[str]) -> None:
        super().__init__(errors[0])
        self.notes = list(notes)
        self.errors = list(errors)


@dataclass(slots=True)
class Plan:
    """The versions to install, grouped by the kind of change."""

    new: list[Offer] = field(default_factory=list)
    upgraded: list[Offer] = field(default_factory=list)
    downgraded: list[Offer] = field(default_factory=list)
    held: list[str] = field(default_factory=list)  # changed although they are on hold
    kept_back: list[str] = field(default_factory=list)
    unchanged: list[Offer] = field(default_factory=list)
    selected: list[Offer] = field(default_factory=list)  # by a wildcard
    not_upgraded: int = 0
    reinstalled: list[Offer] = field(default_factory=list)

    @property
    def changes(self) -> list[Offer]:
        """Return the changing packages in the order of installation."""
        changing = [*self.new, *self.upgraded, *self.downgraded, *self.reinstalled]
        return sorted(changing, key=lambda offer: offer.stanza["Package"])

    def summary(self) -> list[str]:
        """Return apt's lists of changing packages, and its line of totals."""
        lines = [
            f"Selected version '{offer.version}' ({offer.origin}) for '{offer.stanza['Package']}'"
            for offer in self.selected
        ]
        lines += [
            f"{offer.stanza['Package']} is already the newest version ({offer.version})." for offer in self.unchanged
        ]
        lists = (
            ("The following packages have been kept back:", self.kept_back),
            ("The following NEW packages will be installed:", _names(self.new)),
            ("The following held packages will be changed:", self.held),
            ("The following packages will be upgraded:", _names(self.upgraded)),
            ("The following packages will be DOWNGRADED:", _names(self.downgraded)),
        )
        for title, names in lists:
            if names:
                text = textwrap.wrap(" ".join(sorted(names)), SCREEN_WIDTH - 2, break_on_hyphens=False)
                lines += [title, *(f"  {line}" for line in text)]
        downgraded = f"{len(self.downgraded)} downgraded, " if self.downgraded else ""
        again = f"{len(self.reinstalled)} reinstalled, " if self.reinstalled else ""
        lines.append(
            f"{len(self.upgraded)} upgraded, {len(self.new)} newly installed, {again}{downgraded}0 to remove and "
            f"{self.not_upgraded} not upgraded."
        )
        return lines

    def simulation(self, catalog: Catalog) -> list[str]:
        """Return the `Inst` and `Conf` lines that `--simulate` prints."""
        steps = []
        for offer in self.changes:
            name = offer.stanza["Package"]
            before = catalog.installed_version(name)
            steps.append((name, f" [{before}]" if before else "", f"({offer.version} {offer.origin})"))
        return [f"Inst {name}{before} {what}" for name, before, what in steps] + [
            f"Conf {name} {what}" for name, _, what in steps
        ]


def _names(offers: list[Offer]) -> list[str]:
    return [offer.stanza["Package"] for offer in offers]


def install(catalog: Catalog, words: Sequence[str], again: bool = False) -> Plan:
    """Plan `apt-get install`. Raises PlanError."""
    named, selected = _named(catalog, words)
    plan = _plan(catalog, named)
    if again:
        plan.reinstalled = [offer for offer in plan.unchanged if offer.sources]
        plan.unchanged = [offer for offer in plan.unchanged if not offer.sources]
    plan.selected = selected
    return plan


def _named(catalog: Catalog, words: Sequence[str]) -> tuple[dict[str, Offer], list[Offer]]:
    """Return the offers for `NAME[=VERSION]`, and those of them that a wildcard selected. Raises PlanError."""
    chosen: dict[str, Offer] = {}
    unavailable: set[str] = set()
    errors: list[str] = []
    selected: list[Offer] = []
    for word in words:
        name, _, wanted = word.partition("=")
        name, _, release = name.partition("/")
        name = catalog.provider(name.partition(":")[0])
        if not catalog.offers(name):
            errors.append(f"Unable to locate package {name}")
            continue
        matching = [offer for offer in catalog.offers(name) if not wanted or fnmatch.fnmatchcase(offer.version, wanted)]
        if release:
            errors.append(f"Release '{release}' for '{name}' was not found")
        elif not matching:
            errors.append(f"Version '{wanted}' for '{name}' was not found")
        else:
            chosen[name] = matching[0]
            if wanted not in ("", matching[0].version):
                selected.append(matching[0])
            continue
        unavailable.add(name)
    if errors:
        raise PlanError([_not_available(name) for name in sorted(unavailable)], errors)
    return chosen, selected


def _not_available(name: str) -> str:
    return (
        f"Package {name} is not available, but is referred to by another package.\n"
        "This may mean that the package is missing, has been obsoleted, or\n"
        "is only available from another source\n"
    )


def upgrade(catalog: Catalog, words: Sequence[str] = ()) -> Plan:
    """Plan `apt-get upgrade`, which takes the named versions and the newest of all that is not held."""
    named, selected = _named(catalog, words)
    others = [name for name in catalog.upgradable() if name not in named]
    plan = _plan(catalog, {name: catalog.candidate(name) for name in others if not catalog.is_held(name)} | named)
    plan.kept_back = [name for name in others if catalog.is_held(name)]
    plan.selected = selected
    return plan


def _plan(catalog: Catalog, chosen: dict[str, Offer]) -> Plan:
    plan = Plan()
    for name, offer in chosen.items():
        before = catalog.installed_version(name)
        if not before:
            plan.new.append(offer)
        elif before == offer.version:
            plan.unchanged.append(offer)
            continue
        elif debian_version.key(before) < debian_version.key(offer.version):
            plan.upgraded.append(offer)
        else:
            plan.downgraded.append(offer)
        if catalog.is_held(name):
            plan.held.append(name)
    plan.not_upgraded = sum(name not in chosen for name in catalog.upgradable())
    return plan
