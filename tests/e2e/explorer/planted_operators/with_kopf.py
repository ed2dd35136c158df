"""The same operator with kopf."""

import sys

import databases

# kopf imports whichever of these is installed, which would double the time of each start.
sys.modules.update(dict.fromkeys(["kubernetes", "kubernetes_asyncio"]))

import kopf  # noqa: E402


@kopf.on.startup()
def configure(settings, **_):
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage()
    settings.posting.enabled = False


@kopf.on.resume("databases", backoff=0.2)
@kopf.on.create("databases", backoff=0.2)
@kopf.on.update("databases", backoff=0.2)
def reconcile(name, **_):
    databases.reconcile(name)


if "missed" in databases.BUGS:

    @kopf.on.event("databases")
    def clean_up(type, name, **_):
        if type == "DELETED":
            databases.remove_entry(name)

else:

    @kopf.on.delete("databases", backoff=0.2)  # This puts a finalizer on each Database.
    def finalize(name, **_):
        databases.call("DELETE", f"{databases.ENTRIES}/{name}")

    # If kopf 1.45 loses the response to adding its finalizer, it skips the handlers above until the object changes
    # again. It still calls this one, whose write of the status is such a change.
    @kopf.on.event("databases")
    def begin(name, meta, status, **_):
        if meta.get("finalizers") and not status and "deletionTimestamp" not in meta:
            databases.reconcile(name)


kopf.configure()
kopf.run(standalone=True, clusterwide=True)
