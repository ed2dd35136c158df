"""Keeps a finalizer on each VolumeAttributesClass until it is being deleted and nothing refers to it."""

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.persistent_volumes.protection import with_finalizer
from kubette.kube_controller_manager.volume_attributes_class import plan

INDEX = "volume-attributes-class"


class VolumeAttributesClassProtection(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("volumeattributesclass-protection-controller")
        self._classes = context.informer(resources.VOLUMEATTRIBUTESCLASSES)
        # A volume names its class in the same field as a claim.
        kinds = (resources.PERSISTENTVOLUMECLAIMS, resources.PERSISTENTVOLUMES.carrying(k8s.PersistentVolumeClaim))
        self._users = [context.informer(kind, {INDEX: plan.classes_of}) for kind in kinds]
        self._controller = context.controller("vacprotection", self.reconcile, (self._classes, *self._users))
        self._classes.add_handler(Handler(self._controller.enqueue, lambda _, new: self._controller.enqueue(new)))
        for users in self._users:
            users.add_handler(Handler(on_update=lambda old, _: self._left(old), on_delete=self._left))

    def _left(self, user: k8s.PersistentVolumeClaim) -> None:
        for name in plan.classes_of(user):
            self._controller.enqueue_key(name)

    async def reconcile(self, name: str) -> Result:
        found = self._classes.get(name)
        if found is None:
            return DONE
        protected = plan.FINALIZER in meta.finalizers(found)
        wanted = not meta.is_being_deleted(found) or any(users.store.by_index(INDEX, name) for users in self._users)
        # No finalizer may be added to an object that is being deleted.
        if protected != wanted and (protected or not meta.is_being_deleted(found)):
            await self._client.update(resources.VOLUMEATTRIBUTESCLASSES, with_finalizer(found, plan.FINALIZER, wanted))
        return DONE
