"""Pure: how far a connection has come with its request, which tells a stopping member whether to wait for it."""

from dataclasses import dataclass
from enum import Enum, auto


class Stage(Enum):
    IDLE = auto()
    HANDLING = auto()  # The response may depend on other members.
    SENDING = auto()  # The response depends only on the client's reading.
    ENDLESS = auto()  # The response is a stream that only the client would end, such as a watch.


@dataclass(slots=True)
class Exchange:
    """What an HTTP/1.1 connection shares with the code that drains it."""

    stage: Stage = Stage.IDLE
    is_last: bool = False  # The connection closes after its current response.
