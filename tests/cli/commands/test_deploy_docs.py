"""The pages for operators: every command in them exists, every link leads somewhere, every alert has its part."""

import re
import shlex
from pathlib import Path

import click
import pytest

from streamweave_lab.cli.main import main
from streamweave_lab.runbooks.catalog import NOTEBOOK_OF
from streamweave_lab.runbooks.diagnose import Cause
from streamweave_lab.status.catalogue.table import ALERTS
from tests.promises.test_links import heading_anchors

DOCS = Path(__file__).parents[3] / "docs"
PAGES = ["operate/deployment.md", "operate/systemd.md", "operate/kubernetes.md", "failures.md", "operate/upgrades.md"]
PAGES += ["reference/services.md", "reference/formats.md", "reference/compatibility.md"]
PARTS = ["Confirm", "Do", "It is over when"]


def text_of(page):
    return (DOCS / page).read_text()


def commands(page):
    """What is shown to be typed: lines of blocks, and what stands in the running text."""
    text = text_of(page)
    blocks = re.findall(r"^ *```sh\n(.*?)```", text, re.DOTALL | re.MULTILINE)
    shown = [line.strip() for block in blocks for line in block.splitlines()]
    shown += re.findall(r"`(streamweave-lab [^`]+)`", re.sub(r"```.*?```", "", text, flags=re.DOTALL))
    shown = [re.sub(r"^kubectl exec .*? -- |^journalctl .*? \| ", "", line) for line in shown]
    return [line for line in shown if line.startswith("streamweave-lab")]


def anchors(page):
    return heading_anchors(text_of(page))


@pytest.mark.parametrize(("page", "line"), [(page, line) for page in PAGES for line in commands(page)])
def test_a_command_that_is_shown_exists_with_these_options(page, line):
    _, *words = shlex.split(line, comments=True)
    command: click.Command = main
    context = click.Context(main)
    if words == ["--version"]:
        assert "--version" in [name for option in main.params for name in option.opts]
        return
    while isinstance(command, click.Group) and words:
        name = words.pop(0)
        found = command.get_command(context, name)
        assert found is not None, f"{page}: there is no command {name!r}"
        command, context = found, click.Context(found, parent=context)
    if isinstance(command, click.Group):
        return  # it is only named
    with context:
        _, left, _ = command.make_parser(context).parse_args(words)
    assert left == [], f"{page}: {line}"


BY_GRAPH = re.compile(
    r"streamweave-lab (run|validate|checkpoints rehearse|config show|deploy (kubernetes|systemd)) .*:\w+"
)


@pytest.mark.parametrize("page", PAGES)
def test_a_command_that_names_the_graph_names_its_configuration(page):
    without = [line for line in commands(page) if BY_GRAPH.match(line) and "--config " not in line]
    assert without == []


@pytest.mark.parametrize("page", PAGES)
def test_nobody_is_told_to_start_a_service_by_hand(page):
    assert [line for line in commands(page) if re.match(r"streamweave-lab run .", line)] == []


def test_the_pages_show_commands():
    assert sum(len(commands(page)) for page in PAGES) >= 4 * len(PAGES)


def test_every_alert_leads_to_a_part_of_the_page_on_failures():
    assert {fault.replace("_", "-") for fault in ALERTS.values()} <= anchors("failures.md")


def symptoms():
    """Return the alerts, the causes and the anchor of each row of the table."""
    rows = re.findall(r"^\|[^|]*\|([^|]*)\|([^|]*)\| \[.*\]\(#(.*)\) \|$", text_of("failures.md"), re.MULTILINE)
    return [(re.findall(r"\w+", alerts), re.findall("`(.*?)`", causes), anchor) for alerts, causes, anchor in rows]


def test_every_alert_is_in_the_table_at_its_top():
    assert {
        f"Streamweave{alert}": anchor.replace("-", "_") for alerts, _, anchor in symptoms() for alert in alerts
    } == ALERTS


def test_every_cause_has_one_row_which_leads_to_the_procedure_of_its_runbook():
    rows = [(Cause(cause), anchor) for _, causes, anchor in symptoms() for cause in causes]
    assert sorted(cause for cause, _ in rows) == sorted(set(Cause) - {Cause.HEALTHY, Cause.UNKNOWN})
    for cause, anchor in rows:
        assert cause.runbook in ("", NOTEBOOK_OF[anchor.replace("-", "_")]), cause
        assert cause.fault in ("", anchor.replace("-", "_")), cause


def test_every_procedure_has_a_row_and_says_how_to_confirm_it_what_to_do_and_how_it_ends():
    _, codes, *parts = re.split(r"^## ", text_of("failures.md"), flags=re.MULTILINE)
    assert codes.startswith("Exit codes\n")
    assert {anchor for *_, anchor in symptoms()} == anchors("failures.md") - {"when-something-goes-wrong", "exit-codes"}
    for part in parts:
        said = re.findall(r"^\*\*(.*?)\.?\*\*", part, re.MULTILINE)
        assert [each for each in said if each in PARTS] == PARTS, part.splitlines()[0]


def test_the_page_on_runbooks_has_each_name():
    page = text_of("reference/runbooks.md")
    assert [name for name in NOTEBOOK_OF if name not in ALERTS and name not in page] == []
