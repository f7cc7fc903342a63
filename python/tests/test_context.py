import pytest

from hearth_spark._context import NoSparkContext


def test_the_log_level_is_checked_as_in_spark():
    NoSparkContext().setLogLevel("warn")
    with pytest.raises(ValueError, match="'loud' is not one of ALL"):
        NoSparkContext().setLogLevel("loud")


def test_other_uses_say_to_submit_a_job():
    with pytest.raises(AttributeError, match=r"sparkContext\.parallelize .* hearth spark submit"):
        NoSparkContext().parallelize([1])
    assert not hasattr(NoSparkContext(), "_jsc")
