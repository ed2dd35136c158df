"""An operator written with kopf: each widget gets a size from its webhook, and a config map that follows the size."""

import os
from typing import Any

import kopf
from kubernetes import client, config


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    config.load_kube_config()
    files = {name: os.environ[name.upper()] for name in ("cafile", "certfile", "pkeyfile")}
    settings.admission.server = kopf.WebhookServer(addr="127.0.0.1", port=int(os.environ["PORT"]), **files)
    settings.admission.managed = "widgets.kopf.example"


@kopf.on.mutate("kopf.example", "widgets", operations=["CREATE"])
def sized(spec: Any, patch: kopf.Patch, **_: Any) -> None:
    patch.spec["size"] = spec.get("size", 1)


@kopf.on.validate("kopf.example", "widgets")
def small(spec: Any, **_: Any) -> None:
    if spec.get("size", 0) > 9:
        raise kopf.AdmissionError("too large", code=400)


@kopf.on.create("kopf.example", "widgets")
def made(name: str, namespace: str, spec: Any, **_: Any) -> str:
    child = {"metadata": {"name": name}, "data": {"size": str(spec["size"])}}
    kopf.adopt(child)
    client.CoreV1Api().create_namespaced_config_map(namespace, child)
    return "yes"


@kopf.on.update("kopf.example", "widgets", field="spec.size")
def resized(name: str, namespace: str, new: int, **_: Any) -> None:
    client.CoreV1Api().patch_namespaced_config_map(name, namespace, {"data": {"size": str(new)}})


@kopf.on.delete("kopf.example", "widgets")
def removed(name: str, namespace: str, **_: Any) -> None:
    client.CoreV1Api().create_namespaced_config_map(namespace, {"metadata": {"name": f"{name}-was-here"}})
