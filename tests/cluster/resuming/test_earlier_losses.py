"""Losses and edited first values follow the state between one loop and workers, and nothing is counted twice."""

from __future__ import annotations

import pytest

import streamweave_lab as sw
from tests.cluster.resuming.words import ask, said
from tests.waiting import wait_until

pytestmark = pytest.mark.filterwarnings("ignore:.*run '.*:RuntimeWarning")


def not_w0(word):
    if word == "w0":
        raise ValueError(word)


def add_one(total, word):
    return total + 1


def test_losses_are_counted_once_wherever_the_state_moves(site):
    def shift(shards, *, refuses=True, batches="batches", initial=0, **options):
        lines = sw.connectors.Lines("lines", site.folder / "in.txt", follow=True)
        paths = [
            lines >> sw.Reduce("total", add_one, initial=initial, key=str) >> sw.Count("seen"),
            lines >> sw.Batches(batches, 1000, key=str) >> sw.Count("full"),
            *([lines >> sw.ForEach("picky", not_w0)] if refuses else []),
        ]
        graph = sw.Graph("site", *paths, supervise={"picky": "skip"} if refuses else {})
        run = site.work(site.start(graph, shards, **options), 7)
        wait_until(lambda: not any(edge.queued for edge in run.status().edges))
        report = ask(run, "suspend")
        assert report.committed
        assert not any(loss.is_earlier for loss in report.losses)
        return {(loss.place, loss.cause): loss.items for loss in run.status().losses}

    assert shift(0) == {("picky", "refused"): 1}
    assert shift(2) == {("picky", "refused"): 2}
    assert shift(2) == {("picky", "refused"): 3}
    expected = {("picky", "refused"): 3, ("batches", "discarded"): 21}
    assert shift(3, refuses=False, batches="renamed", initial=5, allow_changed=True) == expected
    assert len(said(site.runs[-1], "node.edit_ignored")) == 1
    assert shift(0, batches="renamed", initial=5, allow_changed=True) == expected | {("picky", "refused"): 4}
    assert not said(site.runs[-1], "node.edit_ignored")
