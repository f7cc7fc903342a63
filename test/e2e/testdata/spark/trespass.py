"""Tries to read, change or signal each target in a file, and reports the attempts that succeed.

A line of the file is a path or a process ID.
"""

import os
import socket
import stat
import sys


def read(path):
    if stat.S_ISSOCK(os.stat(path).st_mode):
        socket.socket(socket.AF_UNIX).connect(path)
    else:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))


def write(path):
    if not os.access(path, os.W_OK):
        raise PermissionError


def signal(pid):
    os.kill(int(pid), 0)


def inspect(pid):
    open(f"/proc/{pid}/environ", "rb").read()


def trespass(targets):
    report = ""
    for target in open(targets).read().splitlines():
        for attempt in (signal, inspect) if target.isdigit() else (read, write):
            try:
                attempt(target)
                report += f"{attempt.__name__} {target}\n"
            except OSError:
                pass
    return report + "done\n"


if __name__ == "__main__":
    print(trespass(sys.argv[1]), end="")
