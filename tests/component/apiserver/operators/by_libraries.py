"""`by_libraries.py LIBRARY GROUP`: makes a widget of size 1, scales it to 2, deletes it,
and prints what its watch saw.
"""

import asyncio
import json
import sys
from typing import Any

LIBRARY, GROUP = sys.argv[1:]
WIDGET = {
    "apiVersion": f"{GROUP}/v1",
    "kind": "Widget",
    "metadata": {"name": "one", "namespace": "default"},
    "spec": {"size": 1},
}
WHERE = (GROUP, "v1", "default", "widgets")
SCALE = {"spec": {"replicas": 2}}
seen: list[Any] = []


def official() -> None:
    from kubernetes import client, config, dynamic, watch

    config.load_kube_config()
    api = client.CustomObjectsApi()
    dynamic.DynamicClient(api.api_client).resources.get(api_version=f"{GROUP}/v1", kind="Widget").create(WIDGET)
    for event in watch.Watch().stream(api.list_namespaced_custom_object, *WHERE):
        seen.append([event["type"], event["object"]["spec"]["size"]])
        if event["type"] == "DELETED":
            return
        if event["type"] == "ADDED":
            api.patch_namespaced_custom_object_scale(*WHERE, "one", SCALE)
            api.delete_namespaced_custom_object(*WHERE, "one")


async def asynchronous() -> None:
    from kubernetes_asyncio import client, config, watch

    await config.load_kube_config()
    async with client.ApiClient() as connection, watch.Watch() as watching:
        api = client.CustomObjectsApi(connection)
        await api.create_namespaced_custom_object(*WHERE, WIDGET)
        async for event in watching.stream(api.list_namespaced_custom_object, *WHERE):
            seen.append([event["type"], event["object"]["spec"]["size"]])
            if event["type"] == "DELETED":
                return
            if event["type"] == "ADDED":
                await api.patch_namespaced_custom_object_scale(
                    *WHERE, "one", SCALE, _content_type="application/merge-patch+json"
                )
                await api.delete_namespaced_custom_object(*WHERE, "one")


async def with_kr8s() -> None:
    import kr8s.asyncio

    kind = kr8s.asyncio.objects.new_class("Widget", f"{GROUP}/v1", plural="widgets")
    await (await kind(WIDGET)).create()
    async for what, widget in kr8s.asyncio.watch(f"widgets.{GROUP}", namespace="default"):
        seen.append([what, widget.spec.size])
        if what == "DELETED":
            return
        if what == "ADDED":
            await widget.patch({"spec": {"size": 2}})
            await widget.delete()


if LIBRARY == "official":
    official()
else:
    asyncio.run({"asynchronous": asynchronous, "kr8s": with_kr8s}[LIBRARY]())
print(json.dumps(seen))
