"""The fields of the form for arguments of nodes."""

import pytest

import streamweave_lab as sw
from streamweave_lab.config import tuning
from streamweave_lab.config.form import Form, form_of, guess_form, read_entries
from streamweave_lab.config.tuning_form import argument_text, tuned_fields, with_tuning


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0, "0s"), (1e-5, "0.00001s"), (0.5, "0.5s"), (70, "70s"), (120.0, "2min"), (5400, "90min"), (86_400, "1d")],
)
def test_a_duration_is_shown_as_one_would_type_it_and_read_back(seconds, text):
    assert argument_text("lag", seconds) == text
    assert tuning.checked_value("lag", text) == seconds


def test_each_argument_has_a_description_and_one_of_a_newer_release_is_a_number():
    form = with_tuning(Form(), {"n": dict.fromkeys([*tuning._CHECKS, "new"], 2)}, {})
    assert [(each.name, each.kind) for each in form.settings if not each.description] == [("tune.n.new", "number")]


@pytest.mark.parametrize("is_guessed", [False, True])
def test_a_field_called_tune_and_a_node_with_dots_keep_their_own_fields(is_guessed):
    class Radio(sw.Config):
        tune: str = sw.live("a")

    config = Radio().changed(**{"tune_.eu.rows.lag": 70})
    sources = config.provenance()
    own = guess_form(config.public(), sources, ["tune"]) if is_guessed else form_of(config)
    form = with_tuning(own, {"eu.rows": {"lag": 70, "idle_after": None}}, sources)
    assert [each.name for each in form.settings] == ["tune", "tune_.eu.rows.lag", "tune_.eu.rows.idle_after"]
    assert [(each.node, each.value) for each in tuned_fields(form)] == [("eu.rows", "70s")]
    changed = config.changed(**read_entries(form, {"tune": "b", "tune_.eu.rows.lag": "2min"}))
    assert (changed.tune, tuning.tuning_of(changed)) == ("b", {"eu.rows": {"lag": 120}})
