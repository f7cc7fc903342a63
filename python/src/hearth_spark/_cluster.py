"""Keeps a program on its cluster when the user switches to another one."""

import os
from dataclasses import dataclass, field
from typing import Any

from . import _cli

# The beginnings of the variables that choose a cluster, and the variables that locate the stored logins.
CONNECTION = (
    "HEARTH_CLUSTER",
    "HEARTH_MASTERS",
    "HEARTH_TLS_DIR",
    "HEARTH_TOKEN_FILE",
    "HEARTH_CONFIG_CLIENT_",
    "HEARTH_CONFIG_TLS_",
)
HOME = ("HOME", "XDG_CONFIG_HOME")

Variables = frozenset[tuple[str, str]]


@dataclass(frozen=True)
class Cluster:
    """The variables that lead the command to one cluster. They name a login, so they outlast its renewal."""

    name: str | None
    variables: Variables = field(repr=False)

    def environ(self) -> dict[str, str]:
        return dict(os.environ.items() - _variables()) | dict(self.variables)

    def call(self, command: str, *args: str) -> Any:
        return _cli.call(command, *args, env=self.environ())


# The program's cluster. A program that changes its own variables has made a new choice, so they are the key.
_pinned: dict[Variables, Cluster] = {}


def choose(name: str | None = None) -> Cluster:
    """Returns the named cluster, or else the program's. That is the cluster that was current at the first such call."""
    variables = _variables()
    if name is not None:  # like --cluster, a name overrides another cluster's addresses and token
        return _named(name, frozenset(pair for pair in variables if pair[0] in HOME))
    if variables not in _pinned:
        current = _cli.call("cluster current")["name"]
        _pinned.setdefault(variables, _named(current, variables) if current else Cluster(None, variables))
    return _pinned[variables]


def pin(cluster: Cluster) -> None:
    """Makes a cluster the program's, and that of its child processes, such as a notebook's `!hearth`."""
    for name, _ in _variables() - cluster.variables:
        del os.environ[name]
    os.environ.update(cluster.variables)
    _pinned[_variables()] = cluster


def _named(name: str, variables: Variables) -> Cluster:
    return Cluster(name, frozenset(dict(variables, HEARTH_CLUSTER=name).items()))


def _variables() -> Variables:
    return frozenset((name, value) for name, value in os.environ.items() if name.startswith(CONNECTION) or name in HOME)
