"""Pure: the type parameter of strategies and of admission's attributes.

The catalogue pairs objects with the code for their kind only at run time. So the verbs use these classes without a
parameter, which accepts any kind, and the code for one kind names it: `Strategy[k8s.Pod]`.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from kubette.apimachinery.objects import Kind

if TYPE_CHECKING:
    from typing_extensions import TypeVar  # Defaults need Python 3.13.

    Stored = TypeVar("Stored", bound=Mapping[str, Any], default=Any)
else:
    Stored = Kind
