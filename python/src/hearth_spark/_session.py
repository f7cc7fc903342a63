"""The part of connect() that needs PySpark."""

import atexit
import json
import os
import re
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

import grpc
from pyspark.errors import PySparkException
from pyspark.sql import is_remote
from pyspark.sql.connect.client import ChannelBuilder, SparkConnectClient
from pyspark.sql.connect.client.retries import DefaultPolicy
from pyspark.sql.connect.session import SparkSession
from pyspark.sql.functions import udtf
from pyspark.sql.types import IntegerType, StructType
from pyspark.sql.udtf import AnalyzeResult

from . import _process
from ._advice import remedy
from ._cluster import Cluster
from ._context import NoSparkContext
from ._errors import HearthError
from ._failover import FailoverChannel
from ._log import log
from ._project import Project, some

CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),  # the hearth command has just reached a master directly
    # These notice within 15 seconds that a master's host has lost power.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
]

# Each query looks for changes in the project. That would slow the queries of a project with more entries than this,
# so they look at most once in CHECK_SECONDS.
MAX_ENTRIES_TO_CHECK = 6_000
CHECK_SECONDS = 1.0

# Matches the JVM's stack trace of a read or a write that Hearth has refused: it is empty, or starts in that package.
_REFUSAL = re.compile(r"\s*$|(.*\n\s*at )?io\.hearthd\.spark\.files\.")

_warned_of_catalog = False

# For each server, the paths of which this process has said that Spark has written them.
_announced: dict[str, set[str]] = {}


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

    def __init__(
        self, cluster: Cluster, server: dict[str, Any], project: Path | None, archive: Path, chdir: str | None
    ) -> None:
        if not is_remote():
            # Without this, the functions of a full PySpark look for a local JVM. Its own builder sets it too.
            os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
        if hasattr(sys, "ps1"):  # a notebook or a prompt; the bar would corrupt the stdout of a script
            os.environ.setdefault("SPARK_CONNECT_PROGRESS_BAR_ENABLED", "1")
        self.cluster = cluster
        self.server = server
        self.chdir = chdir
        self.project = Project(project, archive) if project else None
        # The server starts relative paths in the current directory, if that is part of the project.
        self.start = Path()
        if project and Path.cwd().is_relative_to(project):
            self.start = Path.cwd().relative_to(project)
        self._project_lock = threading.RLock()
        self._project_version = 0
        # The files of which the session's UDFs have an outdated version, and whether each still exists.
        self.edits: dict[str, bool] = {}
        self._edited_module = ""
        self._next_check = 0.0
        self.spark = SparkSession.builder.channelBuilder(MastersChannelBuilder(server)).create()
        vars(self.spark)["sparkContext"] = NoSparkContext()
        # PySpark would leave the session on the server for an hour.
        self._watchdog = _start_watchdog(server, self.spark.session_id)
        atexit.register(self.close)
        try:
            self._send_first_requests(archive)
        except BaseException:  # also Ctrl-C, which must not leave an active session without its project
            self.close()
            raise
        # PySpark has no hooks for the start or the end of a query, or for an error.
        client = self.spark.client
        client._analyze = partial(self._analyze, client._analyze)
        client._execute_and_fetch_as_iterator = partial(self._start_query, client._execute_and_fetch_as_iterator)
        client._execute_and_fetch = partial(self._execute, client._execute_and_fetch)
        client._handle_error = partial(self._explain, client._handle_error)

    def _send_first_requests(self, archive: Path) -> None:
        try:
            self._started_ms = self._ask("clock")["ms"]
            self.end_orphans()
            if self.project:  # Sessions.java finds the copies of the archive by this name
                named = archive.rename(archive.with_name(f"project-{self.spark.client._server_session_id}.zip"))
                self.spark.addArtifact(named.as_uri() + "#" + ".hearth-project", archive=True)
                self.use_project(self.project)
        except (PySparkException, grpc.RpcError) as error:
            raise HearthError(f"cannot open a session on {self.server['job']}: {error}") from error

    def _ask(self, operation: str, **arguments: Any) -> Any:
        """Sends a request to ProjectRequests.java."""
        request = json.dumps({"operation": operation, **arguments})
        response = json.loads(self.spark.conf.get("spark.hearth.project", request))
        if "conflicts" in response:
            raise HearthError(self._describe_conflicts(response["conflicts"]))
        if "error" in response:
            raise HearthError(f"cannot update the server's copy of the project: {response['error']}")
        return response

    def end_orphans(self) -> None:
        """Ends the server's sessions whose processes have died on this machine, so that it drops their cached data.

        Their watchdogs may not have finished yet, or may have been killed with them.
        """
        try:
            response = self._ask("processes", session=self.spark.client._server_session_id, process=_process.describe())
        except HearthError:  # the server has been running since before an upgrade
            return
        for session_id, process in response["live"].items():
            if _process.is_dead(process):
                _release_other(self.server, session_id)

    def use_project(self, project: Project) -> None:
        """Updates the server's directory, given a version that has the same files as this session's archive."""
        with self._project_lock:
            response = self._ask("copy", session=self.spark.client._server_session_id, files=project.describe())
            self.project, self._project_version = project, response["version"]

    def _describe_conflicts(self, datasets: list[str]) -> str:
        download = shlex.join(["hearth", "job", "download", self.server["job"], *datasets])
        return (
            f"Spark has written {some(datasets)} on the cluster, and you have since changed the same on this machine. "
            f"To save Spark's version in a new directory, run `{download}`. To continue with your version, call "
            "connect() with restart=True, which discards all that Spark has written on this server. To continue with "
            "Spark's version, remove the files that you have added."
        )

    def report_changes(self) -> None:
        """Tells the server and the session's UDFs what has changed in the project."""
        with self._project_lock:
            if not self.project:
                return
            changes = self.project.changes()
            if not changes:
                return
            self._ask("report", files=changes)
            edits = self.edits | self.project.edits(changes)
            edits |= {name: now is not None for name, now in changes.items() if name in edits}
            if edits != self.edits:  # changes.py reads this setting. A running stream keeps its old value.
                self.spark.conf.set("spark.hearth.changedFiles", json.dumps(edits))
                self.edits = edits
            self.project.accept(changes)

    def _check_project(self) -> None:
        if self.project is None:
            return
        if len(self.project) > MAX_ENTRIES_TO_CHECK and time.monotonic() < self._next_check:
            return
        self.report_changes()
        self._next_check = time.monotonic() + CHECK_SECONDS

    def _analyze(self, analyze: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        self._check_project()
        return analyze(*args, **kwargs)

    def _start_query(self, start: Callable[..., Any], request: Any, *args: Any, **kwargs: Any) -> Any:
        self._check_project()
        if self.project:  # JobDirectory.java refuses the files that have changed since this version
            request.tags.append("hearth-project-" + str(self._project_version))
            self._edited_module = self._edited_module or next(iter(self.project.imported(self.edits)), "")
        if self._edited_module:  # SqlRules.java refuses the query if it runs Python
            request.tags.append("hearth-edited-" + quote(self._edited_module))
        self._check_new_stream(request.plan.command.write_stream_operation_start)
        return start(request, *args, **kwargs)

    def _check_new_stream(self, stream: Any) -> None:
        """Covers the functions that are not part of a plan. That of foreachBatch runs in the server's own directory."""
        outdated = self._edited_module if stream.HasField("foreach_writer") else ""
        if stream.HasField("foreach_batch"):
            outdated = next(iter(self.edits), "")
        if outdated:
            raise HearthError(
                f"'{outdated}' has changed on your machine since this session began; call connect() again"
            )

    def _execute(self, execute: Callable[..., Any], request: Any, *args: Any, **kwargs: Any) -> Any:
        result = execute(request, *args, **kwargs)
        with suppress(PySparkException):  # the query has succeeded, and the next one will report a lost server
            if request.plan.HasField("command"):
                self._announce_output()
            if _may_create_table(request.plan):
                self._warn_of_catalog()
        return result

    def _announce_output(self) -> None:
        job = self.server["job"]
        announced = _announced.setdefault(job, set())
        written = self._ask("output", since=self._started_ms, known=list(announced))["paths"]
        names = _whole_datasets(written)
        announced.update(names)
        if names:
            paths = [self._for_spark(name) for name in names]
            calls = some([f'hearth_spark.download("{path}")' for path in paths])
            log.warning(
                "Spark has written %s on the cluster, not on this machine. Queries can read it until your server "
                "stops, usually after an idle hour. For a copy, call %s, or run `%s`",
                *(some(paths), calls, shlex.join(["hearth", "job", "download", job, *names[:3]])),
            )

    def _for_spark(self, name: str) -> str:
        """Returns the path by which queries know an entry of the server's directory."""
        return os.path.relpath(Path("/", name), "/" / self.start)

    def _warn_of_catalog(self) -> None:
        global _warned_of_catalog
        if _warned_of_catalog:
            return
        if table := self.spark.conf.get("spark.hearth.shortLivedTable", None):
            _warned_of_catalog = True
            log.warning(
                "Spark's default catalog forgets the table %s when your Spark Connect server stops, and jobs cannot "
                "see it. For lasting tables, ask your operator to follow "
                "https://hearthd.github.io/hearth/operators/iceberg/",
                table,
            )

    def _explain(self, raise_error: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        try:
            raise_error(*args, **kwargs)
        except PySparkException as error:
            message = error._message
            if "SESSION_CHANGED" in message:  # PySpark may swallow this, and then only says NO_ACTIVE_SESSION
                log.warning("%s", message.partition("SESSION_CHANGED] ")[2] or message)
            if _REFUSAL.match(getattr(error, "_stacktrace", None) or ""):
                vars(error)["_display_stacktrace"] = False  # the message says all
            advice = remedy(message, self.project.directory if self.project else None, self.chdir)
            if advice not in message:
                error._message = f"{message}\nhearth: {advice}"
            raise

    def works(self) -> bool:
        """Returns False if the session was stopped, or if it or its token has expired."""
        if self.spark.is_stopped:
            return False
        try:
            self.spark.conf.get("spark.app.name")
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
        with self._watchdog:
            self._watchdog.kill()
        # PySpark uses even a closed client when Python exits.
        for hook in "_analyze", "_execute_and_fetch_as_iterator", "_execute_and_fetch", "_handle_error":
            vars(self.spark.client).pop(hook, None)
        if not self.spark.is_stopped:
            _release(self.spark.client)
        self.spark.release_session_on_close = False
        self.spark.stop()


def _whole_datasets(written: list[str]) -> list[str]:
    """Replaces a partition with its dataset, and the parts of an ML model with that model, so each gets one message."""
    names = {re.sub(r"(/[^/]+=[^/]*)+$", "", name).removesuffix("/metadata") for name in written}
    return sorted(name for name in names if not any(name.startswith(other + "/") for other in names))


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


def _release_other(server: dict[str, Any], session_id: str) -> None:
    """Releases the session of another process."""
    channels = MastersChannelBuilder(server)
    channels.set(channels.PARAM_SESSION_ID, session_id)
    client = SparkConnectClient(channels)
    _release(client)
    client.close()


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
    _release_other(json.loads(sys.argv[1]), sys.argv[2])
