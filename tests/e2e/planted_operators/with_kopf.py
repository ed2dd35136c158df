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


kopf.configure()
kopf.run(standalone=True, clusterwide=True)
