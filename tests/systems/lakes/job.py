"""The program that is killed: `python -m tests.systems.lakes.job FOLDER`, which has its plan in `plan.json`.

It writes numbered rows without an end. When its input is closed, it drains, and prints how many rows it has sent.
"""

import asyncio
import json
import sys
from hashlib import sha256
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab import connectors as c


def row_of(number):
    return {"id": number, "key": number // 3, "day": number // 3 % 2, "text": sha256(b"%d" % number).hexdigest() * 8}


class Steady(sw.Source[dict]):
    """Sends about 200 KB between two checkpoints, which is too much for the tail of one."""

    def opened(self):
        self.due = 0.0

    def poll(self, limit):
        if self.clock.now() < self.due:
            return sw.Wait(0.005)
        numbers = range(self.position, self.position + min(limit, 100))
        self.due = self.clock.now() + len(numbers) / 4000
        self.position = numbers.stop
        return [*map(row_of, numbers)]

    def seek(self, position):
        self.position = position


async def main(folder):
    plan = json.loads((folder / "plan.json").read_text())
    sw.log_to(folder / "events")
    source = c.Postgres("rows", *plan["postgres"], follow=True) if plan["postgres"] else Steady("rows")
    sink = getattr(c, plan["kind"])("out", *plan["arguments"], **plan["options"])
    run = sw.Graph("job", source >> sink).start(store=folder / "state.db", resume=True, checkpoint_every=0.1)
    closed = asyncio.Event()
    asyncio.get_running_loop().add_reader(sys.stdin, closed.set)
    await asyncio.wait([*map(asyncio.ensure_future, (closed.wait(), run.done()))], return_when="FIRST_COMPLETED")
    asyncio.get_running_loop().remove_reader(sys.stdin)
    if not run.settled:
        await run.drain(120)
    sys.stdout.write(str((await run.done()).node("rows").position))


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1])))
