"""The code of a node is shown as the run executes it, and without its secrets."""

import asyncio
import importlib.util
import linecache
import sys
import textwrap
from contextlib import ExitStack

import httpx
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.questions.code import MOST_LINES, MOST_PIECES, CodeQuestion
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.http.server.server import serve
from streamweave_lab.testing.loop import run_virtual
from tests.http.helpers import TOKEN


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Imports a text as shop.py. Its first line has the imports."""

    def load(text):
        path = tmp_path / "shop.py"
        path.write_text(f"import dataclasses, functools, streamweave_lab as sw\n{textwrap.dedent(text).lstrip()}")
        spec = importlib.util.spec_from_file_location("shop", path)
        module = importlib.util.module_from_spec(spec)
        monkeypatch.setitem(sys.modules, "shop", module)
        spec.loader.exec_module(module)
        return module

    return load


def answer_for(node, config=None, **of_graph):
    async def main():
        rows = sw.Replay("rows", [{"at": 0}] * 2, every=1000, time="at")
        run = sw.Graph("g", rows >> sw.Filter("none", lambda _: False) >> node >> sw.Count("out"), **of_graph).start(
            config
        )
        await run.started()
        try:
            return await answer_of(run, CodeQuestion(node.name))
        finally:
            await run.stop()

    return run_virtual(main())


def code_of(node, config=None, **of_graph):
    return {each.name: each for each in answer_for(node, config, **of_graph).pieces}


def test_a_function_is_shown_with_its_place_its_decorator_and_the_helpers_that_it_calls(load):
    shop = load("""
        def cents(text):
            return int(text)  # <b>

        @functools.cache
        def parse(text):
            return cents(text)
        """)
    parse, cents = code_of(sw.Map("it", shop.parse)).values()
    assert (parse.name, parse.file, parse.line, parse.note) == ("parse", "shop.py", 5, "")
    assert parse.text == "@functools.cache\ndef parse(text):\n    return cents(text)"
    assert (cents.line, cents.text) == (2, "def cents(text):\n    return int(text)  # <b>")


@pytest.mark.parametrize(
    ("node", "texts"),
    [
        ('sw.Map("it", [lambda r: "é", lambda r: 2][1])', {"lambda": "lambda r: 2"}),
        ('sw.Map("it", (lambda k: lambda r: r * k)(2))', {"lambda": "lambda r: r * k"}),
        ('sw.Map("it", lambda r: lambda: r)', {"lambda": "lambda r: lambda: r"}),
        ('sw.Map("it", lambda r: 1 if r else [n for n in r])', {"lambda": "lambda r: 1 if r else [n for n in r]"}),
        (
            'sw.Reduce("it", sw.sum(lambda r: r["n"]), key=lambda r: r["k"])',
            {"lambda": 'lambda r: r["n"]', "key=lambda": 'lambda r: r["k"]'},
        ),
        ('sw.Call("it", fetch)', {"fetch": "async def fetch(r, tries=2): return r"}),
        (
            'sw.Call("it", functools.partial(fetch, tries=3))',
            {"fetch": "async def fetch(r, tries=2): return r", "Given by partial": "{tries=3}"},
        ),
        ('sw.Filter("it", sw.col("x") > 1)', {"expression": "col('x') > 1"}),
        ('sw.Assign("it", y=sw.col("x") * 2)', {"y": "col('x') * 2"}),
        ('sw.Take("it", 3)', {}),
    ],
)
def test_each_function_and_expression_that_a_node_was_given_is_shown(load, node, texts):
    shop = load(f"async def fetch(r, tries=2): return r\nnode = {node}")
    assert {name: each.text.removeprefix("sw.") for name, each in code_of(shop.node).items()} == texts


CLASSES = """
@dataclasses.dataclass
class Scale:
    factor: int = 2
    def __call__(self, n):
        return n * self.factor

class Twice(sw.Step):
    times = 2
    def opened(self):
        self.seen = 0
    def on_item(self, item):
        self.emit(self.out, item * self.times)
"""


def test_a_callable_object_and_an_own_class_of_nodes_are_shown_whole(load):
    shop = load(CLASSES)
    scale, twice = CLASSES.strip().split("\n\n")
    assert [each.text for each in code_of(sw.Map("it", shop.Scale())).values()] == [scale]
    assert [(each.name, each.text) for each in code_of(shop.Twice("it")).values()] == [("Twice", twice)]


@pytest.mark.parametrize(
    ("function", "said"),
    [(abs, "built in"), (dict, "built in"), (eval("lambda r: r"), "has not kept its source")],
)
def test_a_function_without_a_source_gets_a_sentence(function, said):
    (piece,) = code_of(sw.Map("it", function)).values()
    assert piece.text == ""
    assert said in piece.note


@pytest.mark.parametrize(
    ("old", "new"), [("n * self", "n + self"), ("= 2", "= 3"), ("by=1", "by=5"), ("def", "deff"), ("Scale", "Other")]
)
def test_a_file_that_was_edited_is_not_shown_as_what_runs(load, tmp_path, old, new):
    shop = load("class Scale:\n  factor = 2\n  def __call__(self, n, by=1):\n    return n * self.factor\n")
    (path := tmp_path / "shop.py").write_text(path.read_text().replace(old, new))
    linecache.clearcache()
    (piece,) = code_of(sw.Map("it", shop.Scale())).values()
    assert (piece.name, piece.text) == ("Scale", "")
    assert "has changed" in piece.note


@pytest.mark.parametrize(("old", "new"), [("n * by", "n + by"), ("(n) + 1", "(n) - 1"), ("by=2", "by=3")])
def test_a_class_is_not_shown_if_any_method_or_default_was_edited(load, tmp_path, old, new):
    shop = load("""
        class Scale:
            def times(self, n, by=2, plus=0): return n * by + plus
            def __call__(self, n): return self.times(n) + 1
        """)
    assert code_of(sw.Map("it", shop.Scale()))["Scale"].text
    (path := tmp_path / "shop.py").write_text(path.read_text().replace(old, new))
    linecache.clearcache()
    (piece,) = answer_for(sw.Map("it", shop.Scale())).pieces
    assert (piece.text, "has changed" in piece.note) == ("", True)


def test_a_function_that_has_only_moved_in_its_file_is_found(load, tmp_path):
    shop = load("def parse(r): return r\n")
    (path := tmp_path / "shop.py").write_text(f"def other(): ...\n\n{path.read_text()}")
    piece = code_of(sw.Map("it", shop.parse))["parse"]
    assert (piece.text, piece.line) == ("def parse(r): return r", 4)


@pytest.mark.parametrize(
    "body",
    [
        'password = "hunter2"',
        'db_pass = "hunter2"',
        'log_in(token="hunter2")  # was hunter2',
        'connect("postgresql://me:hunter2@db/shop")',
        'get(f"https://shop.example/{r}?key=hunter2")',
        'headers = {"Authorization": "Bearer hunter2"}',
        'headers = {\n"Accept": "json",\n"Authorization":\n"Basic hunter2",\n}',
        'get(r,\nauth=(\n"me",\n"hunter2"))',
        'token = (\n"abc"\n"hunter2")',
        'token = \\\n"hunter2"',
        'secret = """\nit\'s\nhunter2\n"""',
        'pem = """-----BEGIN RSA PRIVATE KEY-----\nhunter2\n"""',
        'Client("sk-hunter2abcdefghij0123456789")',
        'pydantic.SecretStr("hunter2")',
        'send("declared-hunter2")',
        'send("hunter2-of-the-environment")',
    ],
)
def test_secrets_in_a_function_and_its_defaults_are_masked(load, monkeypatch, body):
    class Shop(sw.Config):
        key: SecretStr = SecretStr("declared-hunter2")

    monkeypatch.setenv("SHOP_TOKEN", "hunter2-of-the-environment")
    shop = load(f'def ask(r, api_key=(\n"hunter2")):\n    {body}\n    return r["token"]\n    r = "plain"')
    text = code_of(sw.Map("it", shop.ask), Shop())["ask"].text
    assert "ter2" not in text
    assert text.endswith('return r["token"]\n    r = "plain"')
    assert text.count("\n") == body.count("\n") + 4


def test_secrets_in_a_partial_and_in_an_expression_are_masked(load):
    shop = load("""
        def ask(r, **more): return r
        given = sw.Map("it", functools.partial(ask, token="hunter2", url="https://me:hunter2@host"))
        compared = sw.Filter("it", sw.col("password") == "hunter2")
        named = sw.Assign("it", token=lambda r: "hunter2", password=sw.col("x") + "hunter2")
        """)
    assert "ter2" not in str([code_of(each) for each in (shop.given, shop.compared, shop.named)])


def test_long_code_and_many_functions_are_cut_at_a_stated_limit(load):
    helpers = "".join(f"def f{n}(r): return f{n + 1}(r)\n" for n in range(30))
    answer = answer_for(sw.Map("it", load(f"{helpers}def long(r):\n" + "  r = f0(r)\n" * 999).long))
    assert answer.pieces[0].text.count("\n") == MOST_LINES - 1
    assert "first 300 lines" in answer.pieces[0].note
    assert (len(answer.pieces), answer.left_out) == (MOST_PIECES, 31 - MOST_PIECES)


@pytest.mark.parametrize("where", ["thread", "server", pytest.param("workers", marks=pytest.mark.long)])
def test_the_code_is_shown_wherever_the_run_is_and_after_its_end(where):
    async def main():
        graph = sw.Graph(
            "g", sw.Replay("rows", range(10**6), every=0.01) >> sw.Map("it", lambda n: -n) >> sw.Count("n")
        )
        run = graph.start(**{"thread": {"host": "thread"}, "workers": {"workers": 1}}.get(where, {}))
        with ExitStack() as stack:
            try:
                await run.started()
                seen = run
                if where == "server":
                    url = stack.enter_context(serve(run, token=TOKEN)).url
                    seen = sw.attach(url, token=TOKEN)
                    stack.callback(seen.detach)
                    assert (await asyncio.to_thread(httpx.get, f"{url}/code?node=it")).status_code == 401
                before = await answer_of(seen, CodeQuestion("it"))
            finally:
                await run.stop()
            return before, await answer_of(seen, CodeQuestion("it"))

    before, after = asyncio.run(main())
    assert [(each.text, each.file) for each in before.pieces] == [("lambda n: -n", "test_code.py")]
    assert after == before
