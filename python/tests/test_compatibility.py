"""Guards the Python API that docs/reference/compatibility.md promises. Add to these lists before each release."""

import inspect
import pkgutil

import pytest

import hearth_spark

RELEASED_SIGNATURES = [
    "connect(*, requirements=None, secrets=None, conf=None, queue=None, python=None, restart=False, cluster=None)",
    "submit(application, args=(), *, name=None, requirements=None, python=None, packages=None, secrets=None,"
    " env=None, conf=None, queue=None, flags=(), cluster=None)",
    "get_job(id_or_name, *, cluster=None)",
    "Job(id)",
    "Job.info(self)",
    "Job.kill(self)",
    "Job.logs(self, *, follow=False)",
    "Job.state(self)",
    "Job.url(self)",
    "Job.wait(self, timeout=None)",
    "airflow.HearthSparkOperator(*, application, args=(), requirements=None, python=None, packages=None,"
    " secrets=None, env=None, conf=None, hearth_queue=None, flags=(), cluster=None, **kwargs)",
]


@pytest.mark.usefixtures("airflow")
@pytest.mark.parametrize("released", RELEASED_SIGNATURES)
def test_a_signature_only_gains_optional_keywords(released):
    name, _, parameters = released.removesuffix(")").partition("(")
    want = inspect.signature(eval(f"lambda {parameters}: None"))
    got = []
    for parameter in inspect.signature(pkgutil.resolve_name(f"hearth_spark:{name}")).parameters.values():
        optional_keyword = parameter.kind is parameter.KEYWORD_ONLY and parameter.default is not parameter.empty
        if parameter.name in want.parameters or not optional_keyword:
            got.append(parameter.replace(annotation=parameter.empty))
    assert inspect.Signature(got) == want


def test_attributes_and_errors_remain(cluster):
    assert hearth_spark.Job("driver-20261130061500-0003").id == "driver-20261130061500-0003"
    for error in [hearth_spark.JobFailedError, hearth_spark.JobNotFoundError]:
        assert issubclass(error, hearth_spark.HearthError)
