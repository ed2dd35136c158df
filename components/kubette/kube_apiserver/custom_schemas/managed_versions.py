"""Pure: decides whether the field manager can still read a custom resource after its definition has changed.

Upstream's field manager reads the object through the schema of the request's version, and through that of every version
in `managedFields`. If one of them is gone or does not fit, an apply fails, and any other write drops `managedFields`
(upstream: `reconcileManagedFieldsWithSchemaChanges` in structured-merge-diff, and `UpdateNoErrors`).
"""

from collections.abc import Mapping
from dataclasses import dataclass

from kubette.apimachinery import apply, typed
from kubette.apimachinery.apply import Manager
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema


@dataclass(frozen=True, slots=True)
class ManagedVersions:
    """The versions in which a custom resource may have managed fields.

    `schemas` has every version of the definition, served or not, by apiVersion.
    """

    api_version: str
    schemas: Mapping[str, Schema]
    has_webhook: bool

    def live_fault(self, live: Object) -> str | None:
        """Return why nothing can be applied to this stored object."""
        managers = apply.managers_of(live)
        if errors := typed.stored_errors(_content(live), self.schemas[self.api_version]):
            if not managers:
                return (
                    "failed to create manager for existing fields: failed to convert new object "
                    f"({apply.describe(live)}) to smd typed: {typed.listed(errors)}"
                )
            return f"failed to create typed live object ({apply.describe(live)}): {typed.listed(errors)}"
        for manager in managers:
            if fault := self._fault_in(manager.api_version, live):
                return fault
        return None

    def merged_fault(self, live: Object, merged: Object, applier: Manager) -> str | None:
        """Return why the result of an apply cannot be compared with what the managers of other versions own."""
        managers = apply.managers_of(live)
        former = next((manager for manager in managers if applier.is_same_applier(manager)), None)
        if former is not None and (fault := self._fault_in(former.api_version, merged)):
            return f"failed to prune fields: failed to convert merged object to last applied version: {fault}"
        for manager in managers:
            fault = self._fault_in(manager.api_version, merged)
            if fault and former is None:
                return f"failed to convert new object: {fault}"
            if fault:
                return (
                    "failed to prune fields: failed add back owned items: failed to convert merged object at version "
                    f"{manager.api_version}: {fault}"
                )
        return None

    def can_track(self, old: Object | None, new: Object) -> bool:
        """Return whether a write other than an apply can keep the managed fields."""
        if old is not None and typed.stored_errors(_content(old), self.schemas[self.api_version]):
            return False
        managers = apply.managers_of(new) or apply.managers_of(old)
        for api_version in {manager.api_version for manager in managers}:
            if self._fault_in(api_version, new) or self._fault_in(api_version, old or {}):
                return False
        return True

    def _fault_in(self, api_version: str, obj: Object) -> str | None:
        if api_version not in self.schemas:
            return f"request to convert CR to an invalid group/version: {api_version}"
        if api_version == self.api_version or self.has_webhook:
            return None
        # Without a webhook only the apiVersion changes, and upstream prunes nothing on the way.
        errors = typed.errors(_content(obj), self.schemas[api_version])
        return typed.listed(errors) if errors else None


def _content(obj: Object) -> Object:
    """Leave out the metadata, which has the same schema in every definition."""
    return {name: value for name, value in obj.items() if name != "metadata"}
