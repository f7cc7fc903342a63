"""The part of connect() that needs PySpark."""

import atexit
import os
import sys
from pathlib import Path
from typing import Any

import grpc
from pyspark.errors import PySparkException
from pyspark.sql import is_remote
from pyspark.sql.connect.client import ChannelBuilder
from pyspark.sql.connect.client.retries import DefaultPolicy
from pyspark.sql.connect.session import SparkSession
from pyspark.sql.functions import udtf
from pyspark.sql.types import StructType
from pyspark.sql.udtf import AnalyzeResult

from ._cluster import Cluster
from ._errors import HearthError
from ._failover import FailoverChannel

CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),  # the hearth command has just reached a master directly
    # These notice within 15 seconds that a master's host has lost power.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
]


class MastersChannelBuilder(ChannelBuilder):
    """Connects as the `connection` of `hearth spark connect start --wait -o json` says."""

    def __init__(self, connection: dict[str, Any]) -> None:
        super().__init__(CHANNEL_OPTIONS, {self.PARAM_USER_ID: connection["user"]})
        self._addrs: list[str] = connection["addrs"]
        self._ca_file: str = connection["ca_file"]
        if connection["token_file"]:
            self.set("authorization", "Bearer " + Path(connection["token_file"]).read_text().strip())

    @property
    def host(self) -> str:
        return self._addrs[0].rpartition(":")[0]

    def toChannel(self) -> FailoverChannel:
        if not self._ca_file:
            return FailoverChannel([self._insecure_channel(addr) for addr in self._addrs])
        credentials = grpc.ssl_channel_credentials(Path(self._ca_file).read_bytes())
        return FailoverChannel([self._secure_channel(addr, credentials) for addr in self._addrs])


class Session:
    """A SparkSession, and the cluster and ID of the job that is its server."""

    def __init__(self, cluster: Cluster, job: str, connection: dict[str, Any]) -> None:
        if not is_remote():
            # Without this, the functions of a full PySpark look for a local JVM. Its own builder sets it too.
            os.environ["SPARK_CONNECT_MODE_ENABLED"] = "1"
        if hasattr(sys, "ps1"):  # a notebook or a prompt; the bar would corrupt the stdout of a script
            os.environ.setdefault("SPARK_CONNECT_PROGRESS_BAR_ENABLED", "1")
        self.cluster = cluster
        self.job = job
        self.spark = SparkSession.builder.channelBuilder(MastersChannelBuilder(connection)).create()
        atexit.register(self.close)  # PySpark would leave the session on the server for an hour

    def register(self) -> None:
        """Sends a request. From the first one on, the session keeps other notebooks from replacing the server."""
        try:
            self.spark.conf.get("spark.app.name")
        except PySparkException as error:
            raise HearthError(f"cannot open a session on {self.job}: {error}") from error

    def works(self) -> bool:
        """Returns False if the session was stopped, or if it or its token has expired."""
        if self.spark.is_stopped:
            return False
        try:
            self.register()
        except HearthError:
            return False
        return True

    def has_other_python(self) -> bool:
        """Reports whether the server refuses this process's Python functions because of their version."""

        # The server itself analyzes a table function, so unlike a UDF, this waits for no executor.
        class Probe:
            @staticmethod
            def analyze() -> AnalyzeResult:
                return AnalyzeResult(StructType().add("id", "int"))

            def eval(self) -> None:
                pass

        try:
            _ = udtf(Probe)().schema
        except PySparkException as error:  # a server without any Python can still run SQL
            return "PYTHON_VERSION_MISMATCH" in str(error)
        return False

    def close(self, *, release: bool = True) -> None:
        """Stops the session. Without release it sends no request, which suits a server that is gone."""
        atexit.unregister(self.close)
        # By default, PySpark would retry an unreachable cluster for ten minutes.
        self.spark.client.set_retry_policies([DefaultPolicy(max_retries=3)])
        self.spark.release_session_on_close = release
        self.spark.stop()
