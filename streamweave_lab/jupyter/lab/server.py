"""The extension of Jupyter's server: the routes under /streamweave, and pictures in saved notebooks.

The side panel in the browser calls the routes, and most of them pass a question on to a kernel. A kernel that uses this
package listens on a loopback port, and leaves its address in a folder that is made here. A *picture* is static HTML of
a widget, which is added to a notebook when it is saved; a widget is known by its *model* id.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import shutil
import tempfile
from base64 import b64encode
from pathlib import Path
from typing import Any

from jupyter_core.utils import ensure_async
from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado.web import HTTPError, authenticated

from streamweave_lab.jupyter.lab import quickstart
from streamweave_lab.jupyter.lab.channel import FOLDER, Message, address, ask
from streamweave_lab.jupyter.lab.copies import copy_all
from streamweave_lab.jupyter.lab.pictures import MODEL, add_pictures, pictures

_LIST_SECONDS = 3.0
_REQUEST_SECONDS = 30.0


class _LabHandler(APIHandler):
    auth_resource = "kernels"
    _track_activity = False  # an open page must not keep an idle server from being shut down

    def initialize(self, folder: Path) -> None:
        self.folder = folder

    async def ask(self, kernel_id: str, question: Message, seconds: float) -> Message | None:
        """Return the answer of a kernel, or None if it does not use this package."""
        if kernel_id not in self.kernel_manager:
            return None
        connection_file = Path(self.kernel_manager.get_kernel(kernel_id).connection_file)
        kernel_address = address(self.folder, connection_file.stem)
        try:
            return None if kernel_address is None else await asyncio.to_thread(ask, kernel_address, question, seconds)
        except TimeoutError:
            return {"refused": f"The kernel has not answered within {seconds:g} s."}


class _RunsHandler(_LabHandler):
    @authenticated
    @authorized
    async def get(self) -> None:
        """Answer with the runs of each kernel that uses this package."""
        ids = self.kernel_manager.list_kernel_ids()
        answers = await asyncio.gather(*(self.ask(each, {"do": "list"}, _LIST_SECONDS) for each in ids))
        self.finish({"kernels": [{"id": each, **answer} for each, answer in zip(ids, answers, strict=True) if answer]})


class _KernelHandler(_LabHandler):
    @authenticated
    @authorized(action="execute")  # type: ignore[untyped-decorator]  # jupyter_server has not annotated it
    async def post(self, kernel_id: str) -> None:
        """Pass a request to a kernel, and answer with what it says."""
        question = self.get_json_body()
        if not isinstance(question, dict):
            raise HTTPError(400, "The body must be a JSON object.")
        answer = await self.ask(kernel_id, question, _REQUEST_SECONDS)
        self.finish({"refused": "The kernel of this run has ended."} if answer is None else answer)


class _Picture(_LabHandler):
    auth_resource = "contents"

    @authenticated
    @authorized
    async def get(self, model: str) -> None:
        """Answer with the newest picture of a widget, or null."""
        self.finish({"picture": (await asyncio.to_thread(pictures, self.folder, [model])).get(model)})


class _Quickstart(_LabHandler):
    auth_resource = "contents"

    @authenticated
    @authorized
    def get(self) -> None:
        """Answer with the quickstart notebook, without outputs."""
        notebook = quickstart.linked_to_course(quickstart.find())
        self.finish({"name": quickstart.NAME, "tag": quickstart.TAG, "notebook": notebook})

    @authenticated
    @authorized
    async def post(self) -> None:
        """Copy the course of teaching notebooks into the server's `folder`. Files that exist stay as they are."""
        folder, contents = str((self.get_json_body() or {}).get("folder", "")), self.contents_manager
        with tempfile.TemporaryDirectory() as scratch:
            root = quickstart.find().parents[2]  # the quickstart is in <root>/notebooks/teach
            await asyncio.to_thread(copy_all, root, Path(scratch, quickstart.COURSE))
            models = await asyncio.to_thread(_contents_models, Path(scratch))
        for name, model in models.items():  # the contents manager decides where users may write
            if not await ensure_async(contents.exists(path := f"{folder}/{name}")):
                await ensure_async(contents.save(model, path))
        self.finish({})


def _contents_models(root: Path) -> dict[str, dict[str, str]]:
    """Return the files under `root` as Jupyter's contents API takes them, each after its folder."""
    entries: dict[str, dict[str, str]] = {}
    for path in sorted(root.rglob("*")):
        name = path.relative_to(root).as_posix()
        if path.is_dir():
            entries[name] = {"type": "directory"}
        else:
            entries[name] = {"type": "file", "format": "base64", "content": b64encode(path.read_bytes()).decode()}
    return entries


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    return [{"module": __name__}]


def _load_jupyter_server_extension(server: Any) -> None:
    """Set up the folder, the hook that runs before each save, and the routes. Jupyter calls this at its start."""
    # Not in /tmp, where old files are removed while a server runs for weeks.
    folder = Path(tempfile.mkdtemp(prefix="streamweave-", dir=server.runtime_dir))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    os.environ[FOLDER] = str(folder)  # kernels inherit this variable, and so find the folder

    def add_streamweave_pictures(model: dict[str, Any], **_: Any) -> None:
        if model.get("type") == "notebook" and model.get("content"):
            add_pictures(folder, model["content"])

    server.contents_manager.register_pre_save_hook(add_streamweave_pictures)
    routes = {
        "runs": _RunsHandler,
        r"kernels/([\w-]+)": _KernelHandler,
        f"pictures/({MODEL})": _Picture,
        "quickstart": _Quickstart,
    }
    base = url_path_join(server.base_url, "streamweave")
    server.web_app.add_handlers(".*$", [(f"{base}/{path}", kind, {"folder": folder}) for path, kind in routes.items()])
