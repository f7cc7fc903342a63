import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partialmethod
from pathlib import Path
from typing import Any

import grpc


def _read_token(file: Path) -> str:
    """A token is printable ASCII, so the rest is what an editor has added: a byte order mark, UTF-16 or a line end."""
    return re.sub(rb"[^!-~]", b"", file.read_bytes()).decode()


class FailoverChannel:
    """The part of grpc.Channel that PySpark uses, over one channel for each master.

    After a call has failed with UNAVAILABLE, later calls go to the next master. PySpark retries that call, and
    reattaches to its query. One gRPC channel can have several addresses too, but it verifies all certificates against
    one name, and the masters need not share a name.

    Each call has the token that token_file holds at that moment, so a session continues after `hearth login`. PySpark
    itself would keep the headers of a query for as long as the query runs.
    """

    def __init__(self, channels: list[grpc.Channel], token_file: Path | None) -> None:
        self._channels = channels
        self._token_file = token_file
        self._token = _read_token(token_file) if token_file else ""
        self._current = 0

    def _method(self, kind: str, *args: Any, **kwargs: Any) -> Callable[..., Any]:
        methods = [getattr(channel, kind)(*args, **kwargs) for channel in self._channels]

        def call(request: Any, **options: Any) -> Any:
            master = self._current
            options["metadata"] = [*(options.get("metadata") or ()), *self._authorization()]
            with self._watch(master):
                response = methods[master](request, **options)
            return self._watch_stream(master, response) if kind == "unary_stream" else response

        return call

    unary_unary = partialmethod(_method, "unary_unary")
    unary_stream = partialmethod(_method, "unary_stream")
    stream_unary = partialmethod(_method, "stream_unary")

    def _authorization(self) -> list[tuple[str, str]]:
        if not self._token_file:
            return []
        with suppress(OSError):  # after `hearth logout`, the last token stays valid
            self._token = _read_token(self._token_file)
        return [("authorization", "Bearer " + self._token)]

    @contextmanager
    def _watch(self, master: int) -> Iterator[None]:
        try:
            yield
        except grpc.RpcError as error:
            if error.code() == grpc.StatusCode.UNAVAILABLE and master == self._current:
                self._current = (master + 1) % len(self._channels)
            raise

    def _watch_stream(self, master: int, responses: Iterator[Any]) -> Iterator[Any]:
        with self._watch(master):
            yield from responses

    def close(self) -> None:
        for channel in self._channels:
            channel.close()
