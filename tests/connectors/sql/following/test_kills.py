"""A replica and a joined, grouped view equal the server's own SQL after kills, while the tables keep changing.

The variable STREAMWEAVE_TEST_ROWS sets the size of the long test, which is a million rows without it.
"""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from random import Random
from threading import Event, Thread

import psycopg
import pytest

from tests.connectors.sql.following.job import VIEW
from tests.waiting import wait_until

LARGE = "(SELECT string_agg(md5(n::text || i), '') FROM generate_series(1, 120) i)"
"""A value of the row `n` that the log omits while it stays the same. Each hundredth row has one."""
NEW_ROWS = f"""INSERT INTO orders SELECT n, n % 120, n % 1000, CASE WHEN n % 100 = 0 THEN {LARGE} ELSE 'short' END
    FROM generate_series({{first}}, {{last}}) n ON CONFLICT DO NOTHING"""
SOME = "id BETWEEN {first} AND {last}"
CHANGES = (
    NEW_ROWS,
    f"UPDATE orders SET price = (price + {{first}}) % 5000 WHERE {SOME}",
    f"UPDATE orders SET shop = (shop + 7) % 120 WHERE {SOME}",
    f"""UPDATE orders o SET id = {{rows}} - id
        WHERE {SOME} AND NOT EXISTS (SELECT FROM orders WHERE id = {{rows}} - o.id)""",
    f"DELETE FROM orders WHERE {SOME}",
    "INSERT INTO shops VALUES ({first} % 120, 'city ' || {last} % 7) ON CONFLICT (number) DO UPDATE SET city = 'moved'",
    "DELETE FROM shops WHERE number = {first} % 120",
)
NO_END = 10**12


@contextmanager
def steady_changes(url, rows):
    """Change the tables in a thread, also after a restart of the server. Shops have many orders, and change rarely."""
    random, has_ended = Random(1), Event()
    # The change of a shop touches all its orders. So with more rows, a fixed rate would outrun the job for ever.
    pause = 0.01 + rows / 20_000_000

    def change():
        while not has_ended.is_set():
            with suppress(psycopg.OperationalError), psycopg.connect(url, autocommit=True) as db:
                while not has_ended.wait(pause):
                    first = random.randrange(rows)
                    (statement,) = random.choices(CHANGES, [40, 40, 40, 40, 40, 1, 1])
                    db.execute(statement.format(first=first, last=first + 50, rows=rows))
            has_ended.wait(0.01)

    thread = Thread(target=change)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


@contextmanager
def killed_afterwards(shop, folder, most, workers):
    command = [sys.executable, "-m", "tests.connectors.sql.following.job", shop.url, folder, str(most), str(workers)]
    with subprocess.Popen(command, start_new_session=True) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def count(shop, rows):
    with suppress(psycopg.errors.UndefinedTable):
        return shop(f"SELECT count(*) FROM {rows}")[0]["count"]
    return 0


def differing(one, other):
    return f"(({one}) EXCEPT ALL ({other}) UNION ALL (({other}) EXCEPT ALL ({one}))) AS differing"


def check_kills(shop, folder, *, rows, in_copy, in_log, restarts, workers=0):
    shop("CREATE TABLE orders (id int PRIMARY KEY, shop int, price int, note text NOT NULL)")
    shop(NEW_ROWS.format(first=0, last=rows - 1))
    shop("CREATE TABLE shops (number int PRIMARY KEY, city text)")
    shop("INSERT INTO shops SELECT n, 'city ' || n % 7 FROM generate_series(0, 99) n")
    patience = {"seconds": 120 + rows / 500, "every": 0.05 + rows / 500_000}

    def wait_for_mark(mark, process):
        shop(f"INSERT INTO orders VALUES ({-mark}, 0, 0, 'mark')")
        wait_until(lambda: count(shop, f"replica WHERE id = {-mark}"), during=process, **patience)

    with steady_changes(shop.url, rows):
        for kill in range(1, in_copy + 1):
            most = rows * kill // (in_copy + 3)
            with killed_afterwards(shop, folder, most, workers) as process:
                wait_until(lambda least=0.9 * most: count(shop, "replica") > least, during=process, **patience)
        for kill in range(1, in_log + 1):
            with killed_afterwards(shop, folder, NO_END, workers) as process:
                wait_for_mark(100 * kill, process)
                if kill <= restarts:
                    shop.server.stop()
                    shop.server.start()
                    wait_for_mark(100 * kill + 1, process)
    with killed_afterwards(shop, folder, NO_END, workers) as process:
        wait_for_mark(99, process)
        assert count(shop, differing("TABLE orders", "SELECT id, shop, price, note FROM replica")) == 0
        board = "SELECT place, n, total, most FROM board"
        wait_until(lambda: count(shop, "board") and not count(shop, differing(VIEW, board)), during=process, **patience)
    assert len(shop.slots()) == 2


def test_a_replica_and_a_view_equal_sql_after_kills_in_the_copy_and_in_the_log(shop, tmp_path):
    check_kills(shop, tmp_path, rows=3000, in_copy=1, in_log=1, restarts=0)


@pytest.mark.long
def test_they_do_so_on_workers(shop, tmp_path):
    check_kills(shop, tmp_path, rows=3000, in_copy=1, in_log=1, restarts=1, workers=2)


@pytest.mark.long
def test_they_do_so_for_a_million_rows_after_ten_kills_and_a_restart_of_the_server(shop, tmp_path):
    rows = int(os.environ.get("STREAMWEAVE_TEST_ROWS", "1000000"))
    check_kills(shop, tmp_path, rows=rows, in_copy=3, in_log=7, restarts=1)
