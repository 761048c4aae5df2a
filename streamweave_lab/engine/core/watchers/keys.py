"""Sample the keys of a few items at each node that has keys, so that the judge of trends can find a hot one.

A sample has 50 items. It is spread over its period by random gaps, because keys often come in turns or sorted. The gaps
count items, so each has the same chance however the batches are cut, and they follow the rate of the period before.

This calls the key function once more. So a node has no sample unless that function is known to change nothing.

This sample is always taken, so it is tiny, and gives only the hottest key. `run.hot_keys` takes a large one on demand
(`engine/questions/data/hot_keys.py`), and `cluster/plan/hot_shards.py` judges how items divide among shards.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from math import inf
from random import Random
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.watchers.state_size import SHARDS_OF_A_WORKER
from streamweave_lab.engine.core.watchers.watcher import Process, Watcher
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.code.only_reading import only_reads
from streamweave_lab.graph.facts import keys_by_input
from streamweave_lab.graph.on_columns import InColumns, items_at
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.node_warnings import CURRENT_RUN
from streamweave_lab.status.signals.figures import KeySample

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.events.item_texts import ItemTexts

_SAMPLE_ITEMS = 50
_PERIOD_SECONDS = 4.0
_SECONDS_FOR_EACH = 0.4
_LONGEST_PERIOD = 15.0
"""With many nodes that have keys, the period grows, so that their samples together cost no more."""
_TOGETHER = 8
_ITEMS_FOR_EACH = 20
"""A large batch gives up to `_TOGETHER` items at once, one for so many of its own. That costs little more than one."""
_TIME_SHARE = 0.0007
"""Making a row of columns may be slow. All samples together take at most this share of the time for that."""


def watch_keys(core: Core) -> None:
    """Attach a watcher to each node with keys. Nobody judges a deterministic run, so it gets none."""
    runners = core.runners if core.measures and core.batch_size is None else []
    keyed = {each: keys for each in runners if (keys := keys_by_input(each.node)) and only_reads(keys)}
    in_the_process = len(keyed) * (1 if core.graph.cluster_run is None else SHARDS_OF_A_WORKER)
    for runner, keys in keyed.items():
        runner.attach(KeySampler(core, keys, in_the_process))


def key_row(key_of: Callable[[Any], Any], item: Any) -> dict[str, Any]:
    """Return a row with an item's key; an empty one if it has none, which the node itself reports."""
    try:
        key = key_of(item)
        hash(key)
    except user_failure():
        return {}
    return {"key": None if is_missing(key) else key}


class KeySampler(Watcher):
    """Samples the inputs of one node that have `keys`. The process has so many `samplers`."""

    def __init__(self, core: Core, keys: Mapping[str, Callable[[Any], Any]], samplers: int) -> None:
        self._core = core
        self._keys = keys
        self._period = min(max(_PERIOD_SECONDS, samplers * _SECONDS_FOR_EACH), _LONGEST_PERIOD)
        self._samplers = samplers
        self._random = Random(0)  # noqa: S311 - for a sample; seeded so that virtual time repeats itself
        self._items = self._items_before = 0
        """How many have come: in all, and before this period."""
        self._began = self._period_ends = -inf
        self._looked_at = core.clock.now()
        self._gap = 1.0
        """For how many items one of the sample stands."""
        self._next = 0.0
        """The value of `_items` from which the next batch is looked at."""
        self._spent = 0.0
        """The seconds that this period's looks at columns have taken."""
        self._rows: list[dict[str, Any]] = []
        self._result: tuple[int, int, list[Any]] = (0, 0, [])
        """The counts of a KeySample, and its key if it has one. Replaced as a whole, for other threads."""

    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        """Look at a batch if it is due, before the node can change its items."""
        if port in self._keys:
            if self._core.turn_began >= self._period_ends:
                self._begin_period(self._core.turn_began)
            self._items += len(batch.items)
            if self._items >= self._next:
                self._look(self._keys[port], batch.items)
        process(port, batch)

    def figures(self, node: str, texts: ItemTexts) -> KeySample:
        """Return the counts of the complete samples. From any thread."""
        seen, hottest, keys = self._result
        return KeySample(seen, hottest, texts.key(node, keys[0]) if keys else None)

    def _begin_period(self, now: float) -> None:
        """Adapt the gaps to the rate of items. A sample that is not complete goes on."""
        rate = (self._items - self._items_before) / (now - self._began)
        self._gap = max(1.0, 0.8 * rate * self._period / _SAMPLE_ITEMS)  # most samples are complete in time
        self._next = self._items + self._random.random() * self._gap
        self._items_before, self._began, self._period_ends, self._spent = self._items, now, now + self._period, 0.0

    def _look(self, key_of: Callable[[Any], Any], items: Any) -> None:
        size, now = len(items), self._core.clock.now()
        wanted = max(1, round(size / self._gap), min(_TOGETHER, size // _ITEMS_FOR_EACH))
        # After a leap of the rate the gaps are too short, and one batch would fill the sample.
        earned = _TOGETHER + int(_SAMPLE_ITEMS * (now - self._looked_at) / self._period)
        count = min(size, wanted, earned, _SAMPLE_ITEMS - len(self._rows))
        self._next = self._items + self._random.uniform(0, 2) * max(0.0, count * self._gap - size / 2)
        run, CURRENT_RUN.run = CURRENT_RUN.run, None  # so that an absent field causes no warning
        try:
            self._rows += [key_row(key_of, item) for item in items_at(items, self._random.sample(range(size), count))]
            if len(self._rows) == _SAMPLE_ITEMS:
                self._finish()
        except user_failure():  # keys may refuse to be compared
            self._rows, self._next = [], inf
        finally:
            CURRENT_RUN.run = run
        self._looked_at = now
        self._spent += self._core.clock.now() - now if isinstance(items, InColumns) else 0.0

    def _finish(self) -> None:
        """Count a complete sample, and rest until the next period."""
        seen, hottest, _ = self._result
        top = Counter(row["key"] for row in self._rows if row).most_common(1)
        self._result = (seen + len(self._rows), hottest + sum(n for _, n in top), [key for key, _ in top])
        self._rows, self._next = [], inf
        self._period_ends = max(self._period_ends, self._began + self._spent * self._samplers / _TIME_SHARE)
