"""An operator that watches over a WebSocket, as Java's do."""

import asyncio

import aiohttp
import databases


async def follow(session, query):
    listed = databases.call("GET", databases.DATABASES + query)
    for database in listed["items"]:
        databases.reconcile(database["metadata"]["name"])
    if "missed" not in databases.BUGS:
        for entry in databases.call("GET", f"{databases.ENTRIES}?labelSelector=entry")["items"]:
            databases.remove_entry(entry["metadata"]["name"])
    watch = f"{databases.DATABASES}?watch=true&resourceVersion={listed['metadata']['resourceVersion']}"
    async with session.ws_connect(watch, ssl=databases.TLS) as messages:
        async for message in messages:
            if message.type != aiohttp.WSMsgType.TEXT or (event := message.json())["type"] == "ERROR":
                return
            handle = databases.remove_entry if event["type"] == "DELETED" else databases.reconcile
            handle(event["object"]["metadata"]["name"])


async def main():
    query = "?resourceVersion=0"
    async with aiohttp.ClientSession(databases.CLUSTER["server"]) as session:
        while True:
            try:
                await follow(session, query)
            except (OSError, aiohttp.ClientError) as error:
                print(error, flush=True)
                await asyncio.sleep(0.2)
            query = ""


asyncio.run(main())
