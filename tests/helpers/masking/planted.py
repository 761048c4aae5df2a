"""A graph in which secrets and private fields are planted wherever a user may have them."""

from pydantic import SecretStr

import streamweave_lab as sw

SECRETS = {
    "declared": "declared-Zq7",
    "in a URL": "inurl-Zq7",
    "in a query": "inquery-Zq7",
    "db_pass": "dbpass-Zq7",
    "signing_key": "signing-Zq7",
    "SecretStr": "wrapped-Zq7",
    "from opened": "opened-Zq7",
}
PRIVATE = "ann.Xp9@example.org"
PUBLIC = "Leeds"
"""Is in each row beside the private fields, so a view that shows rows must show it."""
URL = f"https://me:{SECRETS['in a URL']}@shop.invalid/?token={SECRETS['in a query']}"


class Settings(sw.Config):
    login: SecretStr = sw.live(SecretStr(SECRETS["declared"]))
    factor: int = sw.live(1)


def hide_email(_port, item):
    """Know only rows, as most functions do, and pass anything else on."""
    return {**item, "email": "…"} if isinstance(item, dict) else item


def hide_in_place(_port, item):
    """Raise for anything but a row, and change that."""
    item["email"] = "…"
    return item


def row(n):
    """Every fifth row is refused with its private value in the error, and every seventh is late."""
    age = PRIVATE if n % 5 == 4 else "7"
    return {"n": n, "at": n - 30 * (n % 7 == 6), "city": PUBLIC, "email": PRIVATE, "friend": {"email": age}}


def parse_row(row, config: Settings):
    login = config.login.get_secret_value()
    try:
        return row | {"age": int(row["friend"]["email"]) * config.factor, "note": login, "link": URL}
    except ValueError as error:
        raise ValueError(f"{URL} refused {login}: {error}") from error


class Signer(sw.Step):
    def __init__(self, name, db_pass, signing_key, url, wrapped):
        super().__init__(name)
        self.db_pass, self.signing_key, self.url, self.wrapped = db_pass, signing_key, url, wrapped

    def opened(self):
        self.smtp_pass = SECRETS["from opened"]
        self.seen = {}

    def on_item(self, row):
        self.seen[row["email"]] = row
        if row["n"] % 11 == 10:
            raise PermissionError(self.db_pass, self.signing_key, self.wrapped.get_secret_value(), row["email"])
        self.emit(self.out, row)

    def snapshot(self):
        return self.seen

    def restore(self, state):
        self.seen = state


def planted(redact=None, rows=10_000, every=0.04, *, fails=False):
    """Return the graph. With `fails`, the errors of `parse` end the run."""
    source = sw.Replay("rows", [row(n) for n in range(rows)], time="at", every=every)
    parse = sw.Map("parse", parse_row, config=Settings)
    signer = Signer("signer", SECRETS["db_pass"], SECRETS["signing_key"], URL, SecretStr(SECRETS["SecretStr"]))
    panes = sw.Window("panes", lambda pane: pane, sw.Tumbling("5s"), key="email")
    pairs = sw.IntervalJoin("pairs", on="n", within=(0, 50))
    dead = sw.DeadLetters("dead")
    paths = [
        source >> parse >> signer >> sw.Collect("whole"),
        signer.error >> dead,
        parse >> panes >> sw.Collect("panes_out"),
        panes.late >> sw.Collect("late"),
        parse >> sw.Window("counts", sw.count(), sw.Tumbling("5s"), key="email") >> sw.Collect("counts_out"),
        parse >> pairs.left,
        signer >> pairs.right,
        pairs >> sw.Collect("pairs_out"),
        parse >> sw.Batches("batches", 3) >> sw.Collect("batches_out"),
        parse >> sw.TopK("best", 2, "n", key="email") >> sw.Collect("best_out"),
        parse >> sw.Latest("latest", key="email"),
        parse >> sw.Expect("checks", at_least=0.1, even=sw.col("n") % 2 == 0) >> sw.Count("checked"),
        *([] if fails else [parse.error >> dead]),
    ]
    return sw.Graph("planted", *paths, **({"redact": redact} if redact else {}))
