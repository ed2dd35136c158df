"""Reads the JSON or YAML files that describe a pod or a container for `crictl runp`, `create` and `run`."""

import uuid

from google.protobuf import json_format

from kubette.component_base.configuration import config_file
from kubette.cri import api_pb2
from kubette.runtime.crictl.client import Failure


def pod(path: str) -> api_pb2.PodSandboxConfig:
    config = api_pb2.PodSandboxConfig()
    _read(path, config)
    if not config.metadata.name or not config.metadata.namespace:
        raise Failure(f"{path}: name or namespace is not in metadata")
    config.metadata.uid = config.metadata.uid or str(uuid.uuid4())
    return config


def container(path: str) -> api_pb2.ContainerConfig:
    config = api_pb2.ContainerConfig()
    _read(path, config)
    if not config.metadata.name:
        raise Failure(f"{path}: name is not in metadata")
    return config


def _read(path: str, message: api_pb2.PodSandboxConfig | api_pb2.ContainerConfig) -> None:
    try:
        document = config_file.read_document(path)
        if not isinstance(document, dict):
            raise Failure(f"{path}: the file does not hold an object")
        json_format.ParseDict(document, message, ignore_unknown_fields=True)
    except config_file.ConfigFileError as error:
        is_missing = isinstance(error.__cause__, FileNotFoundError)
        raise Failure(f"config at {path} not found" if is_missing else str(error)) from None
    except json_format.ParseError as error:
        raise Failure(f"{path}: {error}") from None
