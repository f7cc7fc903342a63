from importlib import metadata

import pytest

from hatch_build import python_version


@pytest.mark.parametrize(
    ("go", "python"),
    [
        ("v0.1.0", "0.1.0"),
        ("v0.1.0+dirty", "0.1.0+dirty"),
        ("v0.0.0-20261130061500-0123456789ab", "0.0.0.dev20261130061500+g0123456789ab"),
        ("v0.1.1-0.20261130061500-0123456789ab+dirty", "0.1.1.dev20261130061500+g0123456789ab.dirty"),
        ("(devel)", "0.0.0.dev0"),
    ],
)
def test_version(go, python):
    assert python_version(go) == python


def test_contents():
    wheel = metadata.distribution("hearth-spark")
    assert {"hearth", "py.typed", "LICENSE", "THIRD-PARTY-LICENSES"} <= {file.name for file in wheel.files}
    assert "Tag: py3-none-manylinux_2_17_" in wheel.read_text("WHEEL")
    assert "Tag: py3-none-musllinux_1_1_" in wheel.read_text("WHEEL")
