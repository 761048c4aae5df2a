"""The recipes for models run with the real clients, against a mock on loopback that counts their requests."""

import json
from threading import Event
from time import monotonic

import pytest

import streamweave_lab as sw
from tests.systems.servers.models import answer_of_a_model, pointing_at, refusal
from tests.systems.servers.web import HANG_UP, WebSite
from tests.test_recipes import RECIPES

pytestmark = pytest.mark.systems  # the clients take seconds to import

EMBEDDINGS = "Embeddings from an API"
each_recipe = pytest.mark.parametrize("title", ["An LLM with OpenAI", "An LLM with Anthropic", EMBEDDINGS])
SILENCE = object()
QUICK = {"attempts=5": "attempts=5, delay=0.001", '/min"': '/s"'}


def served(title, *troubles, texts=("good",), edits=QUICK, is_traced=False):
    """Run a recipe whose first requests get `troubles`. Return its results, its failures and the timed requests."""
    left, requests, ended = list(troubles), [], Event()

    def answer(request):
        requests.append((monotonic(), json.loads(request.body)))
        reply = left.pop(0) if left else answer_of_a_model(request)
        return ended.wait() and HANG_UP if reply is SILENCE else reply

    with WebSite(answer) as site:
        own_input, code = RECIPES[title].split("\n\n", 1)
        for old, new in (pointing_at(site) | edits).items():
            code = code.replace(old, new)
        names = {"sw": sw, "__name__": "__main__"}
        exec(own_input, names)
        names["reviews"] = names["documents"] = [{"text": text} for text in texts]
        exec(code, names)
        assert names["client"].base_url.host == "127.0.0.1"
        try:
            if is_traced:
                results = names["graph"].trace().results
                return results["out"], results["bad"], requests
            run = names["graph"].run_to_end()
            return run["out"].items, run["bad"].items, requests
        finally:
            ended.set()
            names["client"].close()


@each_recipe
def test_a_recipe_as_it_is_written_makes_one_request_for_each_row_or_batch(title):
    out, bad, requests = served(title, texts=["good", "bad"], edits={})
    expected = ([[4, 1], [3, 1]], 1) if title == EMBEDDINGS else (["GOOD", "BAD"], 2)
    assert ([row.get("label") or row["vector"] for row in out], len(requests), bad) == (*expected, [])


@each_recipe
@pytest.mark.parametrize(
    ("headers", "seconds"),
    [
        ({"retry-after-ms": 100, "retry-after": 30}, 0.1),
        pytest.param({"retry-after": 1}, 1, marks=pytest.mark.long),
    ],
)
def test_a_429_is_repeated_when_the_server_says(title, headers, seconds):
    out, _, [(refused, _), (repeated, _)] = served(title, refusal(429, headers))
    assert len(out) == 1
    assert 0.9 * seconds < repeated - refused < 20


@each_recipe
def test_a_wrong_key_gets_one_attempt(title):
    out, bad, requests = served(title, *[refusal(401)] * 20, texts="ab")
    assert (out, [each.error.status_code for each in bad]) == ([], [401, 401])
    assert len(requests) == (1 if title == EMBEDDINGS else 2)


@each_recipe
def test_server_errors_and_a_dropped_connection_are_repeated(title):
    out, bad, requests = served(title, refusal(500), refusal(529), HANG_UP)
    assert (len(out), bad, len(requests)) == (1, [], 4)


@each_recipe
def test_the_client_adds_no_attempts_of_its_own(title):
    out, bad, requests = served(title, *[refusal(500)] * 20)
    assert (out, len(bad), len(requests)) == ([], 1, 5)


@pytest.mark.long
@each_recipe
def test_a_timeout_is_repeated(title):
    out, bad, requests = served(title, SILENCE, edits=QUICK | {"timeout=60": "timeout=1"})
    assert (len(out), bad, len(requests)) == (1, [], 2)


@pytest.mark.parametrize("is_traced", [False, True])
def test_only_the_bad_row_of_a_batch_is_refused_and_no_text_is_answered_twice(is_traced):
    texts = ["x" * n for n in range(100)]
    out, bad, requests = served(EMBEDDINGS, texts=texts, is_traced=is_traced)
    assert [row["vector"][0] for row in out] == [len(row["text"]) for row in out] == [*range(1, 100)]
    assert [each.item for each in bad] == [{"text": ""}]
    assert sorted(text for _, asked in requests if all(asked["input"]) for text in asked["input"]) == texts[1:]
    assert len(requests) == 2 + 12
