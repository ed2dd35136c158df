"""Pure: the names of a pod's lists of containers, for the rules whose errors name the list."""

from typing import Literal

ContainerList = Literal["initContainers", "containers", "ephemeralContainers"]
CONTAINER_LISTS: tuple[ContainerList, ...] = ("initContainers", "containers", "ephemeralContainers")
