"""Serves `namespaces/finalize`, by which the namespace controller removes its finalizer from the spec. Removing the
last finalizer deletes the namespace.
"""

from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.verbs import update


async def replace(call: Call) -> Answer:
    return await update.handle(call, "finalize")
