"""Describes this process, so that a later one can tell for certain that it is dead.

The server stores the descriptions. A file would not do, because machines and containers can share a home directory.
"""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path


def describe() -> str:
    """Returns a text for is_dead."""
    return json.dumps([_pid_space(), os.getpid(), _start_time(os.getpid())])


def is_dead(description: str) -> bool:
    """Returns False if in doubt, as for a process of another machine, another container or an earlier boot."""
    space, pid, started = json.loads(description)
    if not space or space != _pid_space():
        return False
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    except PermissionError:  # the process of another account, which /proc may hide
        pass
    now = _start_time(pid)
    return bool(started and now) and now != started


def _pid_space() -> str:
    """Returns a text that two processes share only if a PID and a start time mean the same to both, or else ""."""
    try:
        if sys.platform == "darwin":
            parts = [subprocess.check_output(["/usr/sbin/sysctl", "-n", "kern.bootsessionuuid"], text=True)]
        elif Path("/proc/self").readlink().name == str(os.getpid()):
            parts = [Path("/proc/sys/kernel/random/boot_id").read_text()]
            namespaces = Path("/proc/self/ns/pid"), Path("/proc/self/ns/time")  # the latter shifts start times
            parts += [str(path.readlink()) for path in namespaces if path.is_symlink()]
        else:  # /proc belongs to another PID namespace
            return ""
    except (OSError, subprocess.CalledProcessError):
        return ""
    # Copies of a running virtual machine have the same boot ID.
    return " ".join([socket.gethostname(), *map(str.strip, parts)])


def _start_time(pid: int) -> str:
    """Returns what tells a process from a later one with its PID, "exited" for a zombie, or "" if it is unknown."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].decode().split()
    except OSError:
        return ""
    if len(fields) < 20:
        return ""
    state, threads, ticks = fields[0], fields[17], fields[19]
    return "exited" if state == "Z" and threads == "1" else ticks
