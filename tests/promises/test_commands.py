"""Scripts and units written for an earlier version find every command, option and argument they use."""

import copy

import pytest
from click import Argument, Choice, Command, Option

from tests.promises.commands import Described, broken, describe, main
from tests.promises.stored import read, versions_with

PROMISED: Described = read("commands")


@pytest.mark.parametrize("version", versions_with("commands.json"))
def test_every_command_and_option_that_was_promised_is_there_and_means_the_same(version: str):
    assert "\n".join(broken(read("commands", version), describe(main()))) == ""


def test_the_description_has_commands_within_commands_and_every_spelling():
    assert {"-o", "--output"} <= PROMISED["streamweave-lab draw"].keys()
    assert "argument 1" in PROMISED["streamweave-lab checkpoints rehearse"]
    assert PROMISED["streamweave-lab run"]["--on-term"] == {"choices": ["drain", "suspend"], "default": "drain"}


def test_a_command_or_an_option_that_is_gone_is_reported():
    now = copy.deepcopy(PROMISED)
    del now["streamweave-lab config rollback"], now["streamweave-lab run"]["--to-end"]
    assert sorted(broken(PROMISED, now)) == [
        "streamweave-lab config rollback is gone",
        "streamweave-lab run takes no --to-end any more",
    ]


def test_what_an_option_takes_is_compared_and_not_only_its_name():
    def sent(*parameters: Option | Argument) -> Described:
        return describe(Command("send", params=[*parameters]), "send")

    old = sent(
        Option(["--to"]),
        Option(["--how"], type=Choice(["now", "later"]), default="now"),
        Option(["--dry"], is_flag=True),
    )
    new = sent(
        Option(["--to"], required=True), Option(["--how"], type=Choice(["later"]), default="later"), Option(["--dry"])
    )
    assert sorted(broken(old, new)) == [
        "send --dry was given without a value, and is not",
        "send --how does not take now any more",
        "send --how was now when it was left out, and is later",
        "send --to could be left out, and cannot",
    ]
    assert [*broken(sent(), sent(Argument(["place"])))] == ["send needs argument 1, which is new"]
    assert [*broken(sent(Argument(["place"])), sent(Argument(["target"]), Option(["--to"])))] == []
