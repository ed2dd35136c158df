"""Runs the migrations of each resource, one after another. A key of the queue is a resource, such as `jobs.batch`."""

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, NotYetError, Result
from kubette.client.discovery import discover
from kubette.client.informer import Handler
from kubette.client.resources import Resource
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.storage_migration import plan
from kubette.kube_controller_manager.storage_migration.plan import Migration

DISCOVERY_PATIENCE_S = 60.0  # A CRD may have been created together with its migration.
_NAME = "storage-version-migrator-controller"
_VERBS = ("update", "patch", "list")


class _FailedError(Exception):
    """The migration cannot succeed. The text goes into its condition."""


class StorageVersionMigrator(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of(_NAME)
        self._clock = context.clock
        migrations = context.informer(resources.STORAGEVERSIONMIGRATIONS)
        self._controller = context.controller(_NAME, self.reconcile, (migrations,))
        migrations.add_handler(Handler(self._enqueue, self._updated, self._deleted))

    def _enqueue(self, migration: Migration) -> None:
        self._controller.enqueue_key(plan.group_resource(migration))

    def _updated(self, _old: Migration, new: Migration) -> None:
        if not plan.is_running(new):  # A report of progress must not cut the back-off short.
            self._enqueue(new)

    def _deleted(self, migration: Migration) -> None:
        if plan.is_running(migration):
            self._enqueue(migration)

    async def reconcile(self, key: str) -> Result:
        # A stale cache would mark a CRD again for a migration that has just ended.
        migrations, _ = await self._client.list_all(resources.STORAGEVERSIONMIGRATIONS)
        migration = plan.next_of(migrations, key)
        if migration is None:
            return DONE
        if not plan.is_running(migration):
            if crd := await self._definition(key):
                await self._patch_definition(key, plan.definition_at_start(crd, migration, self._now()))
            migration = await self._write(plan.running(migration, plan.RUNNING, self._now()))
        failure = ""
        try:
            resource = await self._resource_of(migration)
            migration = await self._with_resource_version(migration, resource)
            await self._rewrite_all(migration, resource)
        except _FailedError as error:
            failure = str(error)
        # The CRD comes first, because nothing looks at a migration again once it has ended.
        crd = await self._definition(key)
        if crd and (patch := plan.definition_at_end(crd, failure, self._now())):
            await self._patch_definition(key, patch)
        await self._write(plan.ended(migration, failure, self._now()))
        return DONE

    async def _resource_of(self, migration: Migration) -> Resource:
        found = (await discover(self._client)).by_name(plan.group_resource(migration))
        if found is None:
            age_s = self._clock.wall() - timestamps.parse_time(migration["metadata"]["creationTimestamp"])
            if age_s < DISCOVERY_PATIENCE_S:
                raise NotYetError("the resource is not served yet")
            raise _FailedError("resource does not exist in discovery")
        resource = found.resource
        if not found.verbs.issuperset(_VERBS):
            name = f"{resource.group}/{resource.version}, Resource={resource.resource}"
            raise _FailedError(f'resource "{name}" does not support discovery operations: [{" ".join(_VERBS)}]')
        return resource

    async def _with_resource_version(self, migration: Migration, resource: Resource) -> Migration:
        """Record when the migration began. Newer objects are up to date, so a second attempt skips what is done."""
        if objects.status(migration).get("resourceVersion"):
            return migration
        page = await self._client.list(resource, limit=1, metadata_only=True)
        began = _revision(page["metadata"].get("resourceVersion", ""))
        return await self._write(objects.with_status(migration, {**migration["status"], "resourceVersion": str(began)}))

    async def _rewrite_all(self, migration: Migration, resource: Resource) -> None:
        began = _revision(migration["status"]["resourceVersion"])
        listed, _ = await self._client.list_all(resource, metadata_only=True)
        outdated = [one for one in listed if _revision(meta.resource_version(one)) <= began]
        for done, obj in enumerate(outdated):
            patch = {"metadata": {"resourceVersion": meta.resource_version(obj)}}
            try:
                await self._client.patch(resource, meta.namespace(obj), meta.name(obj), patch)
            except status.ApiError as error:
                if status.is_conflict(error) or status.is_not_found(error):
                    continue  # Someone else has written or deleted the object.
                progress = f"{len(outdated) - done}/{len(listed)} not yet migrated"
                if error.code < 500 and error.code not in (401, 429):
                    raise _FailedError(f"{progress}. migration encountered unhandled error: {error}") from error
                await self._write(plan.running(migration, f"{plan.RUNNING}. {progress}: {error}", self._now()))
                raise NotYetError(str(error)) from error

    async def _definition(self, name: str) -> k8s.CustomResourceDefinition | None:
        try:
            return await self._client.get(resources.CUSTOMRESOURCEDEFINITIONS, "", name)
        except status.ApiError as error:
            if status.is_not_found(error):
                return None
            raise

    async def _patch_definition(self, name: str, patch: k8s.CustomResourceDefinition) -> None:
        await self._client.patch(resources.CUSTOMRESOURCEDEFINITIONS, "", name, patch, subresource="status")

    async def _write(self, migration: Migration) -> Migration:
        return await self._client.update(resources.STORAGEVERSIONMIGRATIONS, migration, "status")

    def _now(self) -> str:
        return timestamps.format_time(self._clock.wall())


def _revision(resource_version: str) -> int:
    """Parse a resource version. An aggregated server's need not be a number, and then cannot be compared."""
    if not resource_version.isdecimal():
        raise _FailedError(f"resource version is not well formed: {resource_version}")
    return int(resource_version)
