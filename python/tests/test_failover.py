from pathlib import Path

import pytest

from hearth_spark._failover import FailoverChannel


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_token_file_may_come_from_any_editor(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "token"
    file.write_bytes("abc_1.2\r\n".encode(encoding))
    assert FailoverChannel([], file)._authorization() == [("authorization", "Bearer abc_1.2")]
