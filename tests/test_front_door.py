"""Public functions that call another package pass on all its arguments."""

import inspect

import pytest

import streamweave_lab as sw
from streamweave_lab.http.server.server import serve
from streamweave_lab.launch.resume import rehearse
from streamweave_lab.ops.config.watch import watch_config
from streamweave_lab.ops.logs.logs import log_to
from streamweave_lab.ops.metrics.otel import export


@pytest.mark.parametrize(
    ("function", "behind"),
    [
        (sw.rehearse, rehearse),
        (sw.log_to, log_to),
        (sw.LocalRun.serve, serve),
        (sw.LocalRun.export, export),
        (sw.LocalRun.watch_config, watch_config),
    ],
)
def test_a_public_function_has_the_arguments_and_defaults_of_the_one_that_it_calls(function, behind):
    taken = inspect.signature(behind).parameters
    offered = inspect.signature(function).parameters
    assert [each.default for each in list(offered.values())[1:]] == [each.default for each in list(taken.values())[1:]]
    assert list(offered)[1:] == list(taken)[1:]
