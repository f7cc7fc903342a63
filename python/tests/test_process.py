import json
import os
import subprocess
import sys

import pytest

from hearth_spark._process import describe, is_dead

DESCRIBE = "from hearth_spark._process import describe; print(describe(), flush=True); input()"


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_killed_process_is_dead_before_its_parent_has_waited():
    with subprocess.Popen([sys.executable, "-c", DESCRIBE], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        description = child.stdout.readline().decode()
        assert not is_dead(description)
        child.kill()
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert is_dead(description)
    assert is_dead(description)


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_process_is_dead_if_another_has_its_pid():
    space, pid, started = json.loads(describe())
    assert not is_dead(describe())
    assert is_dead(json.dumps([space, pid, str(int(started) - 1)]))


def test_a_process_of_another_machine_or_container_is_never_dead():
    gone = subprocess.run([sys.executable, "-c", DESCRIBE], input="\n", capture_output=True, text=True).stdout
    assert is_dead(gone)
    space, pid, started = json.loads(gone)
    for other in ["", *(space.replace(part, "other", 1) for part in space.split())]:
        assert not is_dead(json.dumps([other, pid, started]))
