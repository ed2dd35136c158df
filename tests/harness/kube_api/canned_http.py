"""A connection whose response is given in advance."""

import asyncio
import io

from kubette.component_base.http import http1


class _Writer(io.BytesIO):
    transport = asyncio.Transport()

    def is_closing(self):
        return False


def asking(response):
    reader = asyncio.StreamReader()
    reader.feed_data(response)
    reader.feed_eof()
    return http1.Asking(reader, _Writer())
