"""Writes the status of CustomResourceDefinitions, and deletes the objects of those that are being deleted (upstream's
naming, establishing and finalizing controllers).

Every API server runs it. They agree on who gets a contested name: each decides in the order of etcd's revisions, and
writes with a precondition.
"""

import asyncio

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.apimachinery.validation import copy
from kubette.component_base import logs
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.extensions.custom_resources.serving import GROUP, RESOURCE, RESYNC_S, Serving, definition_in
from kubette.kube_apiserver.kinds.apiextensions import conditions
from kubette.kube_apiserver.kinds.apiextensions.conditions import CLEANUP_FINALIZER, Condition
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)


RETRY_S = 1.0
RETRY_S_MAX = 16.0
DELETES_AT_ONCE = 16


class Controller:
    def __init__(self, core: Core, serving: Serving) -> None:
        self._core = core
        self._serving = serving
        self._loopback = Loopback(core)
        self._cacher = serving.store.cacher
        self._settled: dict[str, int] = {}  # the revision at which a definition had all its names and needed nothing

    async def run(self) -> None:
        """Maintain the definitions' conditions, and run `serving`. Raises ApiError."""
        async with Scope() as scope:
            scope.start(self._serving.run(), "crd-serving")
            scope.start(self._follow(scope), "crd-conditions")
            await scope.wait()

    async def _follow(self, scope: Scope) -> None:
        finalizing: set[str] = set()
        cacher = self._cacher
        while True:
            await self._serving.store.wait_ready()
            position = cacher.end
            incarnation = cacher.incarnation
            pause_s = RESYNC_S
            self._settled = {name: revision for name, revision in self._settled.items() if name in cacher.items}
            for found in sorted(cacher.items.values(), key=lambda one: one.revision):
                if self._settled.get(found.name) != found.revision and not await self._settle(found.name):
                    pause_s = RETRY_S
                if found.name not in finalizing and self._to_finalize(found.name):
                    finalizing.add(found.name)
                    scope.start(self._finalize(found.name, finalizing), "crd-finalizer")
            if incarnation == cacher.incarnation:
                await cacher.wait_changed(position, asyncio.get_running_loop().time() + pause_s)

    async def _settle(self, name: str) -> bool:
        """Bring the definition's status up to date. Return False if that must be tried again."""
        found = self._cacher.items.get(name)
        if found is None:
            return True
        crd = definition_in(found)
        group = [
            definition_in(one)
            for key, one in self._cacher.items.items()
            if key != name and key.partition(".")[2] == crd["spec"]["group"]
        ]
        planned = conditions.plan_status(crd, group, self._core.now())
        if planned != crd["status"]:
            return await self._write({**crd, "status": planned})
        if meta.is_condition_true(crd, "NamesAccepted"):
            self._settled[name] = found.revision
        return True

    async def _write(self, crd: k8s.CustomResourceDefinition) -> bool:
        """Write the status, and wait until the cache has this write or a competing one.

        The next decision needs that.
        """
        is_written = False
        try:
            await self._loopback.update(GROUP, RESOURCE, crd, "status")
            is_written = True
        except ApiError as error:
            if not (status.is_conflict(error) or status.is_not_found(error)):
                log.error("Failed to update the status of a custom resource definition", err=error, name=meta.name(crd))
        await self._serving.catch_up()
        return is_written

    def _to_finalize(self, name: str) -> k8s.CustomResourceDefinition | None:
        found = self._cacher.items.get(name)
        crd: k8s.CustomResourceDefinition = definition_in(found) if found is not None else {}
        return crd if meta.is_being_deleted(crd) and CLEANUP_FINALIZER in meta.finalizers(crd) else None

    async def _finalize(self, name: str, finalizing: set[str]) -> None:
        pause_s = RETRY_S
        while True:
            await self._serving.catch_up()
            if (crd := self._to_finalize(name)) is None:
                finalizing.discard(name)
                return
            outcome = await self._empty(crd)
            if not await self._report(crd, outcome) or outcome.reason == "InstanceDeletionFailed":
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, RETRY_S_MAX)

    async def _empty(self, crd: k8s.CustomResourceDefinition) -> Condition:
        """Take one step in deleting the definition's objects, and return the resulting condition."""
        versions = self._serving.versions.get(meta.name(crd))
        if versions is None:
            return conditions.OVERLAPPING if self._serving.overlaps(crd) else conditions.NEVER_ESTABLISHED
        if (meta.condition(crd, "Terminating") or {}).get("reason") == conditions.DELETION_PENDING.reason:
            return conditions.DELETION_IN_PROGRESS
        store = versions.storage.store
        assert store is not None
        try:
            await store.consistent()
        except ApiError as error:
            return conditions.deletion_failed(error.message)
        if not store.cacher.items:
            return conditions.DELETION_COMPLETED
        position = store.cacher.end
        left = [found.shared() for found in store.cacher.items.values() if not meta.is_being_deleted(found.shared())]
        if refusals := await self._delete(versions.storage, left):
            return conditions.deletion_failed(keywords.listed(refusals))
        await store.cacher.wait_changed(position, asyncio.get_running_loop().time() + RETRY_S_MAX)
        return conditions.DELETION_IN_PROGRESS

    async def _delete(self, definition: Definition, objects: list[Object]) -> list[str]:
        """Delete the objects, and return the first few error messages.

        They are deleted by UID, so that a lagging server deletes nothing of a new definition with the same name.
        """
        refusals: list[str] = []
        pending = iter(objects)

        async def work() -> None:
            for obj in pending:
                try:
                    await self._loopback.delete_object(definition, obj)
                except ApiError as error:
                    refusals.append(error.message)

        await asyncio.gather(*(work() for _ in range(DELETES_AT_ONCE)))
        return sorted(set(refusals))[:DELETES_AT_ONCE]

    async def _report(self, decided_on: k8s.CustomResourceDefinition, outcome: Condition) -> bool:
        """Write the condition of a deletion. The write that ends the deletion also removes the finalizer."""
        crd = self._to_finalize(meta.name(decided_on))
        if crd is None or meta.uid(crd) != meta.uid(decided_on):
            return True
        changed = crd | {"metadata": crd["metadata"].copy(), "status": copy(crd["status"])}
        conditions.put(changed["status"], outcome, self._core.now())
        if not outcome.holds:
            changed["metadata"]["finalizers"] = [one for one in meta.finalizers(crd) if one != CLEANUP_FINALIZER]
        return changed == crd or await self._write(changed)
