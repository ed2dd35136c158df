"""An HTTP/2 client on the library h2, which checks every frame that it gets but may send invalid requests."""

import contextlib
import json
import socket
import ssl
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from h2 import config, connection, events

from harness.kube_api import apiserver

TIMEOUT_S = 60


@dataclass
class Response:
    """What has arrived on one stream."""

    id: int
    headers: dict = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)
    is_invited: bool = False
    has_ended: bool = False
    reset_code: int | None = None
    is_read: bool = True  # The window of a stream that is not read stays closed.

    @property
    def outcome(self):
        return int(self.headers[":status"]) if self.has_ended else f"reset {self.reset_code}"

    @property
    def events(self):
        return [json.loads(line) for line in self.body.split(b"\n")[:-1]]


class _Connection(connection.H2Connection):
    def _receive_goaway_frame(self, frame):
        """Stay open. h2 takes every GOAWAY for the end of the connection, and refuses the responses after it."""
        event = events.ConnectionTerminated()
        event.error_code = frame.error_code
        return [], [event]


class Client(contextlib.AbstractContextManager):
    def __init__(self, url, token=apiserver.TOKEN, context=None):
        context = context or apiserver.unverified_tls()
        context.set_alpn_protocols(["h2", "http/1.1"])
        self.socket = context.wrap_socket(socket.create_connection(("127.0.0.1", urlsplit(url).port), TIMEOUT_S))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        assert self.socket.selected_alpn_protocol() == "h2"
        unchecked = {"validate_outbound_headers": False, "normalize_outbound_headers": False}
        self.h2 = _Connection(config.H2Configuration(header_encoding="utf-8", **unchecked))
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)  # as in Go
        self._credentials = [("authorization", f"Bearer {token}")] if token else []
        self._responses = {}
        self._pongs = 0
        self.goaway_code = None
        self.is_closed = False

    def __exit__(self, *_):
        self.socket.close()

    def begin(self, method, path, headers=(), *, end=True, scheme="https", authority="localhost"):
        response = Response(self.h2.get_next_available_stream_id())
        self._responses[response.id] = response
        pseudo = [(":method", method), (":scheme", scheme), (":authority", authority), (":path", path)]
        self.h2.send_headers(response.id, [*pseudo, *headers, *self._credentials], end_stream=end)
        self.flush()
        return response

    def send(self, response, data, *, end=True):
        """Send a body as fast as the windows allow."""
        while data:
            self.until(lambda: response.reset_code is not None or self.room(response))
            if response.reset_code is not None:
                return
            room = self.room(response)
            self.h2.send_data(response.id, data[:room])
            data = data[room:]
        if end:
            self.h2.end_stream(response.id)
        self.flush()

    def room(self, response):
        return min(self.h2.local_flow_control_window(response.id), self.h2.max_outbound_frame_size)

    def post(self, path, body, headers=()):
        response = self.begin("POST", path, [("content-type", "application/json"), *headers], end=False)
        self.send(response, json.dumps(body).encode())
        return response

    def get(self, path, headers=()):
        return self.finish(self.begin("GET", path, headers))

    def watch(self, path, query=""):
        response = self.begin("GET", f"{path}?watch=1&{query}")
        self.until(lambda: response.headers)
        assert response.headers[":status"] == "200"
        return response

    def finish(self, response):
        self.until(lambda: response.has_ended or response.reset_code is not None)
        return response

    def ping(self):
        """Return when the server has read all that was sent before."""
        before = self._pongs
        self.h2.ping(bytes(8))
        self.until(lambda: self._pongs > before)

    def flush(self):
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            self.socket.sendall(self.h2.data_to_send())

    def until(self, condition):
        self.flush()
        while not condition():
            assert not self.is_closed, "the server has closed the connection"
            data = b""
            with contextlib.suppress(ConnectionError):
                data = self.socket.recv(1 << 16)
            self.is_closed = not data
            for event in self.h2.receive_data(data):
                self._take(event)
            self.flush()

    def _take(self, event):
        response = self._responses.get(getattr(event, "stream_id", 0))
        match event:
            case events.InformationalResponseReceived():
                response.is_invited = True
            case events.ResponseReceived():
                response.headers = dict(event.headers)
            case events.DataReceived():
                response.body += event.data
                if response.is_read:
                    self.h2.acknowledge_received_data(event.flow_controlled_length, response.id)
            case events.StreamEnded():
                response.has_ended = True
            case events.StreamReset():
                response.reset_code = int(event.error_code)
            case events.PingAckReceived():
                self._pongs += 1
            case events.ConnectionTerminated():
                self.goaway_code = event.error_code
