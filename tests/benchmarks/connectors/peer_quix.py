"""The job of `kafka_window` on Quix Streams. Run this file with any interpreter that has it; it needs nothing else.

It has no changelog topic, which makes it faster. It prints its seconds since the first message as JSON.
"""

from __future__ import annotations

import json
import os
import sys
from tempfile import TemporaryDirectory
from time import perf_counter, process_time
from typing import Any


def minutes(address: str, source: str, sink: str, results: int) -> dict[str, float]:
    """Run the job until it has written so many results."""
    for name in [name for name in os.environ if name.lower().startswith("quix_")]:
        del os.environ[name]  # they would name another broker
    from quixstreams import Application
    from quixstreams.dataframe.windows import Count, Sum

    began: list[float] = []

    def time_of(reading: dict[str, Any], *_: object) -> int:
        if not began:
            began.extend((perf_counter(), process_time()))
        return reading["at"] * 1000

    def flat(window: dict[str, Any], key: str, *_: object) -> dict[str, Any]:
        return {"sensor": key, "start": window["start"] // 1000, "total": window["total"], "n": window["n"]}

    with TemporaryDirectory() as folder:
        app = Application(
            address,
            consumer_group=sink,
            auto_offset_reset="earliest",
            state_dir=folder,
            use_changelog_topics=False,
            consumer_extra_config={"fetch.queue.backoff.ms": 10},
            loglevel="WARNING",
        )
        readings = app.dataframe(app.topic(source, key_deserializer="str", timestamp_extractor=time_of))
        windows = readings.tumbling_window(60_000).agg(total=Sum("value"), n=Count()).final()
        windows.apply(flat, metadata=True).to_topic(app.topic(sink, key_serializer="str"))
        app.run(count=results, collect=False)
        return {"wall": perf_counter() - began[0], "processor": process_time() - began[1]}


if __name__ == "__main__":
    sys.stdout.write(json.dumps(minutes(*sys.argv[1:4], int(sys.argv[4]))) + "\n")
