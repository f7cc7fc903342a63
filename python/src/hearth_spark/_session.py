"""The part of connect() that needs PySpark."""

import atexit
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial, wraps
from pathlib import Path
from typing import Any
from urllib.parse import quote

import grpc
from pyspark.errors import PySparkException
from pyspark.sql import is_remote
from pyspark.sql.connect.client import ChannelBuilder, SparkConnectClient
from pyspark.sql.connect.client.retries import DefaultPolicy
from pyspark.sql.connect.readwriter import DataFrameReader, DataFrameWriter
from pyspark.sql.connect.session import SparkSession
from pyspark.sql.functions import udtf
from pyspark.sql.types import IntegerType, StructType
from pyspark.sql.udtf import AnalyzeResult

from ._advice import remedy
from ._cluster import Cluster
from ._errors import HearthError
from ._failover import FailoverChannel
from ._log import log
from ._paths import Effect, Paths
from ._project import Project, some

CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),  # the hearth command has just reached a master directly
    # These notice within 15 seconds that a master's host has lost power.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
]

# A query looks for edits at most this often, because that visits each file of the project.
EDIT_CHECK_SECONDS = 1.0

# An overwrite in these formats deletes the earlier files. A table format such as Delta Lake only adds files.
FILE_FORMATS = ("avro", "csv", "json", "orc", "parquet", "text", "xml")

_warned_of_catalog = False

_sessions: "dict[SparkSession, Session]" = {}  # those that are open


class MastersChannelBuilder(ChannelBuilder):
    """Connects as the output of `hearth spark connect start --wait -o json` says."""

    def __init__(self, server: dict[str, Any]) -> None:
        connection = server["connection"]
        super().__init__(CHANNEL_OPTIONS, {self.PARAM_USER_ID: connection["user"], "hearth-server": server["job"]})
        self._addrs: list[str] = connection["addrs"]
        self._ca_file: str = connection["ca_file"]
        self._token_file = Path(connection["token_file"]) if connection["token_file"] else None

    @property
    def host(self) -> str:
        return self._addrs[0].rpartition(":")[0]

    def toChannel(self) -> FailoverChannel:
        if not self._ca_file:
            return FailoverChannel([self._insecure_channel(addr) for addr in self._addrs], self._token_file)
        credentials = grpc.ssl_channel_credentials(Path(self._ca_file).read_bytes())
        return FailoverChannel([self._secure_channel(addr, credentials) for addr in self._addrs], self._token_file)


class Session:
    """A SparkSession, with its cluster, its server and its version of the project."""

    def __init__(self, cluster: Cluster, server: dict[str, Any], project: Path | None, archive: Path) -> None:
        if not is_remote():
            # Without this, the functions of a full PySpark look for a local JVM. Its own builder sets it too.
            os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
        if hasattr(sys, "ps1"):  # a notebook or a prompt; the bar would corrupt the stdout of a script
            os.environ.setdefault("SPARK_CONNECT_PROGRESS_BAR_ENABLED", "1")
        self.cluster = cluster
        self.server = server
        self.project = Project(project, archive) if project else None
        self._next_edit_check = 0.0
        self._channels = MastersChannelBuilder(server)
        self.spark = SparkSession.builder.channelBuilder(self._channels).create()
        # PySpark would leave the session on the server for an hour.
        self._watchdog = _start_watchdog(server, self.spark.session_id)
        atexit.register(self.close)
        try:
            sees_project = self._send_first_requests(archive)
        except BaseException:  # also Ctrl-C, which must not leave an active session without its project
            self.close()
            raise
        # PySpark has no hooks for the end of a query or for an error.
        client = self.spark.client
        client._execute_and_fetch = partial(self._execute, client._execute_and_fetch)
        client._handle_error = partial(self._explain, client._handle_error)
        self.paths = Paths(project, server["job"], cluster.call, sees_project)
        _sessions[self.spark] = self

    def _send_first_requests(self, archive: Path) -> bool:
        """Reports whether the server sees the project's own directory."""
        try:
            sees_project: bool = self.spark.conf.get("spark.hearth.seesProject", None) != "false"
            if self.project:  # HearthSessions.java finds the copies of the archive by this name
                named = archive.rename(archive.with_name(f"project-{self.spark.client._server_session_id}.zip"))
                self.spark.addArtifact(named.as_uri() + "#" + ".hearth-project", archive=True)
                self.mirror_project()
        except (PySparkException, grpc.RpcError) as error:
            raise HearthError(f"cannot open a session on {self.server['job']}: {error}") from error
        return sees_project

    def _ping(self) -> None:
        self.spark.conf.get("spark.app.name")

    def mirror_project(self) -> None:
        """Makes the server copy this session's project to its working directory."""
        self._tell_server("hearth-project", self.spark.client._server_session_id)

    def note_fetched(self, dataset: str) -> None:
        """Records on both sides that this machine has a copy of a directory that a query has written."""
        assert self.project
        self.project.note_fetched(dataset)
        self._tell_server("hearth-fetched", quote(dataset))

    def _tell_server(self, header: str, value: str) -> None:
        self._channels.set(header, value)
        try:
            self._ping()
        finally:
            self._channels.set(header, "")

    def _execute(self, execute: Callable[..., Any], request: Any, *args: Any, **kwargs: Any) -> Any:
        global _warned_of_catalog
        if self.project and time.monotonic() >= self._next_edit_check:
            self._next_edit_check = time.monotonic() + EDIT_CHECK_SECONDS
            if edited := self.project.new_edits():
                log.warning("this session lacks your changes to %s until you call connect() again", some(edited))
        result = execute(request, *args, **kwargs)
        if _warned_of_catalog or not _may_create_table(request.plan):
            return result
        if table := self.spark.conf.get("spark.hearth.shortLivedTable", None):
            _warned_of_catalog = True
            log.warning(
                "Spark's default catalog forgets the table %s when your Spark Connect server stops, and jobs cannot "
                "see it. For lasting tables, ask your operator to follow "
                "https://hearthd.github.io/hearth/operators/iceberg/",
                table,
            )
        return result

    def _explain(self, raise_error: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        try:
            raise_error(*args, **kwargs)
        except PySparkException as error:
            message = error._message
            if "SESSION_CHANGED" in message:  # PySpark may swallow this, and then only says NO_ACTIVE_SESSION
                log.warning("%s", message.partition("SESSION_CHANGED] ")[2] or message)
            advice = remedy(message, self.project.directory if self.project else None)
            if advice not in message:
                error._message = f"{message}\nhearth: {advice}"
            raise

    def works(self) -> bool:
        """Returns False if the session was stopped, or if it or its token has expired."""
        if self.spark.is_stopped:
            return False
        try:
            self._ping()
        except PySparkException:
            return False
        return True

    def has_other_python(self) -> bool:
        """Reports whether the server refuses this process's Python functions because of their version."""

        # The server itself analyzes a table function, so unlike a UDF, this waits for no executor.
        class Probe:
            @staticmethod
            def analyze() -> AnalyzeResult:
                return AnalyzeResult(StructType().add("id", IntegerType()))

            def eval(self) -> None:
                pass

        try:
            _ = udtf(Probe)().schema
        except PySparkException as error:  # a server without any Python can still run SQL
            return "PYTHON_VERSION_MISMATCH" in str(error)
        return False

    def close(self) -> None:
        """Stops the session, even if its server is gone."""
        atexit.unregister(self.close)
        _sessions.pop(self.spark, None)
        with self._watchdog:
            self._watchdog.kill()
        for hook in "_handle_error", "_execute_and_fetch":  # PySpark uses even a closed client when Python exits
            vars(self.spark.client).pop(hook, None)
        if not self.spark.is_stopped:
            _release(self.spark.client)
        self.spark.release_session_on_close = False
        self.spark.stop()


# All of PySpark's readers and writers of files, such as csv(), end in these two methods.
_load, _save = DataFrameReader.load, DataFrameWriter.save


@wraps(_load)
def _load_from_project(reader: Any, path: Any = None, *args: Any, **kwargs: Any) -> Any:
    session = _sessions.get(reader._client)
    if session and isinstance(path, str):
        path = session.paths.for_server(path)
    elif session and isinstance(path, list):
        path = [session.paths.for_server(each) for each in path]
    return _load(reader, path, *args, **kwargs)


@wraps(_save)
def _save_to_project(
    writer: Any, path: Any = None, format: str | None = None, mode: str | None = None, *args: Any, **kwargs: Any
) -> None:
    session = _sessions.get(writer._spark)
    if not session or not isinstance(path, str):
        _save(writer, path, format, mode, *args, **kwargs)
        return
    on_server = session.paths.for_server(path)
    dataset = session.paths.dataset(on_server)
    if dataset is None:
        _save(writer, on_server, format, mode, *args, **kwargs)
        return
    effect = _effect(writer, format, mode, kwargs)
    if session.project and effect is not Effect.REPLACE and session.project.lacks_part_of(dataset):
        raise HearthError(
            f"{dataset} was not sent with the project, so this write would leave an incomplete copy on the cluster; "
            f'add include=["{dataset}"] to connect(), or use shared storage'
        )
    _save(writer, on_server, format, mode, *args, **kwargs)
    if session.paths.fetch(dataset, path, effect):
        session.note_fetched(dataset)


DataFrameReader.load, DataFrameWriter.save = _load_from_project, _save_to_project


def _effect(writer: Any, format: str | None, mode: str | None, options: dict[str, Any]) -> Effect:
    """Takes the arguments of save(), which override what the writer has."""
    write = writer._write
    is_overwrite = (mode or write.mode or "").lower() == "overwrite"
    if not is_overwrite or (format or write.source or "parquet").lower() not in FILE_FORMATS:
        return Effect.ADD
    options = {name.lower(): value for name, value in (write.options | options).items()}
    scope = options.get("partitionoverwritemode") or writer._spark.conf.get("spark.sql.sources.partitionOverwriteMode")
    return Effect.REPLACE_PARTITIONS if scope.lower() == "dynamic" else Effect.REPLACE


def _may_create_table(plan: Any) -> bool:
    kind = plan.command.WhichOneof("command_type") or plan.root.catalog.WhichOneof("cat_type")
    if kind == "sql_command":
        return b"table" in plan.command.sql_command.SerializeToString().lower()
    return kind in ("write_operation", "write_operation_v2", "write_stream_operation_start", "create_table")


def _release(client: SparkConnectClient) -> None:
    # By default, PySpark would retry an unreachable cluster for ten minutes.
    client.set_retry_policies([DefaultPolicy(max_retries=3)])
    with suppress(PySparkException):
        client.release_session()


def _start_watchdog(server: dict[str, Any], session_id: str) -> "subprocess.Popen[bytes]":
    """Starts a shell that runs this module to release a session if Python dies, as a crashed kernel does.

    The server cannot do that with a timeout, because the session of a sleeping laptop must remain.
    """
    return subprocess.Popen(
        ["/bin/sh", "-c", 'read line; exec "$@"', "sh", sys.executable, "-m", __name__, json.dumps(server), session_id],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,  # Jupyter signals the kernel's whole process group
    )


if __name__ == "__main__":
    channels = MastersChannelBuilder(json.loads(sys.argv[1]))
    channels.set(channels.PARAM_SESSION_ID, sys.argv[2])
    _release(SparkConnectClient(channels))
