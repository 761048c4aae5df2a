"""Graphs to draw. All of them can run to their end."""

import random

import streamweave_lab as sw

VERBS = ("parse", "clean", "add", "check", "score", "match", "format", "merge", "deduplicate", "sum_per_minute")
NOUNS = ("orders", "payments", "clicks", "users", "stock", "fees", "alerts", "sensors", "eu", "customers", "tax")


def _rows(name):
    return sw.Replay(name, [{"id": n} for n in range(3)], time="id")


def random_graph(seed):
    """A graph of 10 to 40 nodes, with routes, joins, merges, fans and a shared sink for errors."""
    dice = random.Random(seed)
    size = 40 - seed * 11 % 31
    names = dice.sample([f"{verb}_{noun}" for verb in VERBS for noun in NOUNS], size - 1)
    open_ports = [_rows(names.pop()).out for _ in range(dice.randint(1, 3))]
    dead = sw.Count("dead_letters")
    first = sw.Map(names.pop(), dict)
    paths, used = [open_ports.pop() >> first, first.error >> dead], []
    open_ports.append(first.out)
    while spare := len(names) - len(open_ports):
        kind = dice.choice(["map"] * 5 + ["route", "fan", "fan", "join", "merge", "sink"]) if spare > 2 else "map"
        port = dice.choice(used) if kind == "fan" and used else open_ports.pop(dice.randrange(len(open_ports)))
        used.append(port)
        if kind == "route":
            node = sw.Route(names.pop(), high=sw.col("id") > 1, review=sw.col("id") > 0)
            paths.append(port >> node)
            open_ports += [node["high"], node["review"], node.rest]
        elif kind == "join" and open_ports:
            node = sw.IntervalJoin(names.pop(), on="id", within=(1, 1), flat=True)
            paths += [port >> node.left, open_ports.pop() >> node.right, node.late >> dead]
            open_ports.append(node.out)
        elif kind == "sink" and open_ports:
            paths.append(port >> sw.Count(names.pop()))
        else:
            node = sw.Map(names.pop(), dict)
            paths.append(port >> node)
            paths += [open_ports.pop() >> node] if kind == "merge" and open_ports else []
            paths += [node.error >> dead] if dice.random() < 0.15 else []
            open_ports.append(node.out)
    return sw.Graph(f"random_{seed}", *paths, *(port >> sw.Count(names.pop()) for port in open_ports))


def chain(nodes=40):
    path = _rows("rows")
    for n in range(nodes - 2):
        path >>= sw.Map(f"step{n}", dict)
    return sw.Graph("chain", path >> sw.Count("end"))


def fan():
    """A route with 37 ports, whose branches merge again."""
    route = sw.Route("by_store", **{f"store{n}": sw.col("id") == n for n in range(36)})
    ports, end = [*(route[f"store{n}"] for n in range(36)), route.rest], sw.Count("end")
    branches = [port >> sw.Map(f"sales{n}", dict) >> end for n, port in enumerate(ports)]
    return sw.Graph("fan", _rows("rows") >> route, *branches)


def _cleaning(region):
    parse = sw.Part("parse", sw.Map(f"{region}_decode", dict) >> sw.Map(f"{region}_types", dict))
    return sw.Part(f"clean_{region}", parse >> sw.Filter(f"{region}_valid", bool))


def regions():
    """Two parts, each with a part inside."""
    eu, us = _cleaning("eu"), _cleaning("us")
    total, dead = sw.Map("total", dict), sw.Count("dead_letters")
    sides = [part.error >> dead for part in (eu, us)]
    return sw.Graph(
        "regions", _rows("eu_orders") >> eu >> total, _rows("us_orders") >> us >> total >> sw.Count("end"), *sides
    )


def detour():
    """Items leave a part and enter it again."""
    ask, note = sw.Map("ask", dict), sw.Map("note", dict)
    return sw.Graph(
        "detour", sw.Part("client", _rows("rows") >> ask, note >> sw.Count("end")), ask >> sw.Map("api", dict) >> note
    )


def plant():
    """Twelve lines of different lengths, with 153 nodes in all."""
    paths, end, dead = [], sw.Count("warehouse"), sw.Count("dead_letters")
    for line in range(12):
        steps = [sw.Map(f"line{line}_step{n}", dict) for n in range(9 + line % 7)]
        path = _rows(f"line{line}")
        for step in steps:
            path >>= step
        paths += [path >> end, steps[0].error >> dead]
    return sw.Graph("plant", *paths)
