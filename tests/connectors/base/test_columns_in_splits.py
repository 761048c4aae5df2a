"""Columns pass through the splits of a source as slices, among lists or alone."""

import pyarrow as pa
import pytest

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.connector_base.splits.facts import describe_splits
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.connector_base.splits.split import UndecodedInput
from streamweave_lab.graph.on_columns import GivesColumns, WantedColumns
from streamweave_lab.graph.source import END


class Given(InSplits, GivesColumns):
    """Each split is a list of steps, each step a list of pieces. A range stands for columns."""

    _columns_wanted = WantedColumns(frozenset(), becomes_rows=False)

    def __init__(self, *splits):
        super().__init__("given")
        self.made, self.refused = 0, []
        own = self._new_splits()
        for rank, steps in enumerate(splits):
            split = own.add(str(rank), rank)
            split.steps = self.read(split, steps)
            own.wake(split)
        self._steps = own.read_and_merge()

    def read(self, split, steps):
        for pieces in steps:
            for piece in pieces:
                items = self.columns(piece) if isinstance(piece, range) else piece
                split.put(items, piece[0], has_refused=UndecodedInput in map(type, piece))
            yield 0
        split.has_ended = True

    def columns(self, numbers):
        def rows(indexes):
            self.made += len(indexes)
            return [numbers[index] for index in indexes]

        return Columns(Block(len(numbers), lambda _: pa.array(numbers), rows))

    def reject(self, item, error):
        self.refused.append(item)

    def polled(self, limit):
        return [each for each in iter(lambda: self.poll(limit), END) if each]


def mixed():
    return Given([[range(10), [10, 11], range(12, 20)], [[20]], [range(21, 25)]], [[[25], range(26, 40)]])


@pytest.mark.parametrize("limit", [1, 3, 100])
def test_columns_reach_poll_as_slices_in_their_order(limit):
    source = mixed()
    batches = source.polled(limit)
    assert source.made == 0
    assert max(map(len, batches)) <= limit
    assert sum(len(each) for each in batches if isinstance(each, Columns)) == 36
    assert [item for each in batches for item in each] == list(range(40))
    assert source.position == 40


@pytest.mark.parametrize("skip", [4, 10, 11, 15, 30])
def test_skipping_passes_over_columns_and_lists(skip):
    source = mixed()
    source._skip = skip
    assert [item for each in source.polled(100) for item in each] == list(range(skip, 40))


def test_a_split_knows_how_much_of_its_columns_was_sent():
    source = mixed()
    assert [len(source.poll(limit)) for limit in (50, 50, 3)] == [10, 2, 3]
    first = next(iter(source._splits.all))
    assert source._splits.merge.taken_by_split() == {first: 15}
    assert describe_splits(source._splits, 0).counts["reading"] == 1
    source._splits.settle()
    assert (first.unsent(), first.sent, len(first.items), source.made) == ((12, 3), 15, 5, 0)
    assert list(source.poll(50)) == [15, 16, 17, 18, 19]


def test_what_is_refused_between_columns_does_not_turn_them_into_rows():
    source = Given([[range(5), [UndecodedInput("bad", ValueError()), 5], range(6, 9)]])
    batches = source.polled(100)
    assert ([len(each) for each in batches], source.refused, source.made) == ([5, 1, 3], ["bad"], 0)
