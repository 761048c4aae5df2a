"""The private interfaces of libraries that the package uses. streamweave_lab/README.md says where each is used.

A method that we override fails silently once its library stops calling it, so these tests let the library call it.
"""

import asyncio
import inspect
import io
import socket
import ssl
import subprocess
import sys
from contextlib import closing
from unittest.mock import AsyncMock, MagicMock, Mock

import pydantic
import pytest

from streamweave_lab.engine.readings.unvalidated import document


def test_a_pydantic_model_has_only_the_four_slots_that_we_fill():
    class Point(pydantic.BaseModel):
        x: int

    slots = {"__dict__", "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__"}
    assert set(pydantic.BaseModel.__slots__) == slots
    assert document(Point, x=1).__getstate__() == Point(x=1).__getstate__()


def test_a_pydantic_model_shows_its_validators_and_private_attributes():
    class Row(pydantic.BaseModel):
        x: int
        _note: str = "kept"
        of_field = pydantic.field_validator("x", mode="before")(lambda value: value)
        of_model = pydantic.model_validator(mode="after")(lambda self: self)

    [of_field] = Row.__pydantic_decorators__.field_validators.values()
    [of_model] = Row.__pydantic_decorators__.model_validators.values()
    assert (of_field.info.fields, of_field.info.mode, of_model.info.mode) == (("x",), "before", "after")
    assert Row.__pydantic_validator__.validate_python({"x": "1"}).__pydantic_private__ == {"_note": "kept"}
    assert Row.__pydantic_complete__
    assert not pydantic.create_model("Early", x=("Later", ...)).__pydantic_complete__


def test_the_protocol_of_uvicorn_shows_its_request_and_calls_the_methods_that_we_override():
    import uvicorn
    from starlette.responses import Response
    from uvicorn.protocols.http.h11_impl import H11Protocol
    from uvicorn.server import ServerState

    async def main():
        state, transport = ServerState(), Mock(get_extra_info=lambda *_: None, is_closing=lambda: False)
        protocol = H11Protocol(uvicorn.Config(Response(), ws="none", log_config=None), state, {})
        protocol.on_response_complete = Mock(wraps=protocol.on_response_complete)
        protocol.send_400_response = Mock()
        protocol.connection_made(transport)
        assert (protocol.connections, protocol.cycle, protocol.scheme) == ({protocol}, None, "http")
        assert {"loop", "transport", "logger", "access_log"} <= set(vars(protocol))
        protocol.data_received(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n")
        cycle = protocol.cycle
        assert (cycle.more_body, cycle.response_started, cycle.response_complete) == (True, False, False)
        protocol.data_received(b"x")
        await asyncio.gather(*state.tasks)
        assert (cycle.more_body, cycle.response_started, cycle.response_complete) == (False, True, True)
        protocol.on_response_complete.assert_called_once()
        protocol.data_received(b"no request\r\n\r\n")
        protocol.send_400_response.assert_called_once()

    asyncio.run(main())


@pytest.mark.skipif(sys.platform != "linux", reason="the transport needs the abstract sockets of Linux")
def test_dask_sends_a_message_through_our_transport():
    from distributed.comm import connect, listen

    from streamweave_lab.cluster import owner_only

    async def echo(connection):
        await connection.write(await connection.read())
        await connection.close()

    async def main():
        async with listen(f"{owner_only.SCHEME}://127.0.0.1:0", echo) as listener:
            connection = await connect(listener.contact_address)
            assert connection.stream.socket.family == socket.AF_UNIX
            await connection.write({"x": 1})
            assert await connection.read() == {"x": 1}
            await connection.close()

    asyncio.run(main())


def test_tornado_closes_a_tls_stream_with_close_fd(monkeypatch):
    from tornado.iostream import SSLIOStream

    async def main():
        with socket.socket() as unconnected:
            SSLIOStream(unconnected, ssl_options=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)).close()

    monkeypatch.setattr(SSLIOStream, "close_fd", Mock())
    asyncio.run(main())
    SSLIOStream.close_fd.assert_called_once_with()


def test_paho_writes_to_our_buffers_and_opens_no_socket(monkeypatch):
    from paho.mqtt.enums import CallbackAPIVersion

    from streamweave_lab.connectors.mqtt.connection import _Client

    monkeypatch.setattr(socket, "socket", Mock(side_effect=AssertionError("paho has opened a socket")))
    client = _Client(CallbackAPIVersion.VERSION2)
    client.buffers = Mock(send=Mock(side_effect=len))
    client.connect("127.0.0.1")
    assert b"MQTT" in client.buffers.send.call_args.args[0]


def test_a_stream_of_pyzmq_calls_the_callback_that_has_replaced_its_own():
    import zmq
    from zmq.eventloop.zmqstream import ZMQStream

    async def main():
        received = asyncio.Future()
        with (
            zmq.Context() as context,
            context.socket(zmq.PAIR) as sender,
            closing(ZMQStream(context.socket(zmq.PAIR))) as stream,
        ):
            stream.bind("inproc://shell")
            sender.connect("inproc://shell")
            stream.on_recv(print)
            assert stream._recv_callback is print
            stream._recv_callback = received.set_result
            sender.send(b"click")
            assert await asyncio.wait_for(received, 60) == [b"click"]

    asyncio.run(main())


def test_ipykernel_has_a_version_and_a_shell_stream_and_awaits_do_shutdown():
    from ipykernel._version import version_info
    from ipykernel.kernelbase import Kernel

    kernel = Mock(do_shutdown=AsyncMock(), _at_shutdown=AsyncMock())
    asyncio.run(Kernel.shutdown_request(kernel, Mock(), b"", {"content": {"restart": True}}))
    kernel.do_shutdown.assert_awaited_once_with(True)
    assert version_info[:2] >= (6, 0)
    assert "shell_stream" in Kernel.class_trait_names()


def test_ipywidgets_lists_its_widgets_and_calls_the_methods_that_we_override():
    import ipywidgets

    class Spy(ipywidgets.Widget):
        _send, _handle_custom_msg = Mock(), Mock()

        def _handle_msg(self, msg):
            handled.append(msg)
            super()._handle_msg(msg)

    handled, message = [], {"content": {"data": {"method": "custom", "content": "click"}}, "buffers": []}
    with closing(Spy()) as widget:
        assert widget in ipywidgets.widgets.widget._instances.values()
        widget.send("frame")
        widget.comm.handle_msg(message)
    Spy._send.assert_called_with({"method": "custom", "content": "frame"}, buffers=None)
    Spy._handle_custom_msg.assert_called_once_with("click", [])
    assert handled == [message]


def test_psycopg_passes_a_generator_to_wait_for_each_statement():
    import psycopg

    connection = MagicMock(_pipeline=None, adapters=psycopg.adapters)
    psycopg.Cursor(connection).execute("SELECT 1")
    assert inspect.isgenerator(connection.wait.call_args.args[0])
    assert "gen" in inspect.signature(psycopg.Connection.wait).parameters


def test_openpyxl_reads_the_texts_of_a_workbook_in_read_strings():
    from openpyxl import Workbook
    from openpyxl.reader.excel import ExcelReader

    file = io.BytesIO()
    Workbook().save(file)
    reader = ExcelReader(file)
    reader.read_strings = Mock()
    reader.read()
    reader.read_strings.assert_called_once_with()
    assert {"package", "archive", "shared_strings", "wb"} <= set(vars(reader))


MARIMO = """
import asyncio, inspect, queue
from marimo._ast.compiler import cell_id_from_filename, get_filename
from marimo._messaging import cell_output, context, notification, notification_utils
from marimo._runtime import cell_lifecycle_registry, commands, kernel_lifecycle, parent_poller
from marimo._runtime.context import kernel_context, types
from marimo._server.session_manager import SessionManager

assert types.safe_get_context() is None and context.execution_id_for(None) is None
assert cell_id_from_filename(get_filename("Abcd")) == "Abcd"
assert cell_output.CellChannel("stderr") and notification.AlertNotification("title", "text", "danger").variant
write = inspect.signature(notification_utils.CellNotificationUtils.broadcast_console_output)
assert list(write.parameters) == ["channel", "mimetype", "data", "cell_id", "status", "stream"]
assert {"_kernel", "parent", "stream"} <= set(kernel_context.KernelRuntimeContext.__dataclass_fields__)
assert {"active_scheduler", "session_mode", "cell_id", "graph"} <= set(dir(kernel_context.KernelRuntimeContext))
assert cell_lifecycle_registry.CellLifecycleRegistry.inject
assert parent_poller.ParentPollerUnix._handle_parent_death and inspect.iscoroutinefunction(SessionManager.shutdown)

async def main():
    control = queue.Queue()
    task = asyncio.create_task(kernel_lifecycle.listen_messages(None, control, None, lambda _: asyncio.Future()))
    await asyncio.sleep(0)
    variables = task.get_coro().cr_frame.f_locals
    control.put(commands.ModelCommand("id", commands.ModelCustomMessage({"do": "see"}), []))
    kernel_lifecycle.drain_pending(variables["control_queue"], variables["pending"])
    [command] = variables["pending"]
    assert command.into_comm_payload()["content"]["data"] == {"method": "custom", "content": {"do": "see"}}
    assert command.token not in variables["ui_request_mgr"]._processed_tokens
    assert asyncio.current_task().remove_done_callback(asyncio.base_events._run_until_complete_cb) == 1
    asyncio.current_task().add_done_callback(asyncio.base_events._run_until_complete_cb)

asyncio.run(main())
"""


@pytest.mark.systems
def test_marimo_has_the_context_the_messages_and_the_control_loop_that_we_use():
    subprocess.run([sys.executable, "-c", MARIMO], check=True)  # its import takes seconds
