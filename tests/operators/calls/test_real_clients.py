"""`sw.transient` repeats what botocore, openai and anthropic repeat themselves. They ask a mock on loopback."""

import json
import struct
import zlib
from contextlib import closing
from threading import Event

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners.calls.caller import wait_asked_by
from tests.systems.servers.web import HANG_UP, Reply, WebSite

pytestmark = pytest.mark.systems  # the clients take seconds to import

SILENCE = object()
QUICK = {"retry-after-ms": 1}


@pytest.fixture
def site():
    """A mock that gives its `reply` to each request."""
    ended = Event()
    with WebSite(lambda _: ended.wait() and HANG_UP if site.reply is SILENCE else site.reply) as site:
        yield site
        ended.set()


@pytest.fixture(scope="module")
def session(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        for name in "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE":
            patch.setenv(name, str(tmp_path_factory.getbasetemp() / "none"))
        patch.setattr("botocore.endpoint.time", type("Time", (), {"sleep": staticmethod(lambda _: None)}))
        from botocore.session import Session

        yield Session()


def aws(session, site, service="dynamodb", retries=0):
    from botocore.config import Config

    seconds = 0.1 if site.reply is SILENCE else 30
    config = Config(retries={"mode": "standard", "max_attempts": retries}, read_timeout=seconds, proxies={})
    keys = {"aws_access_key_id": "none", "aws_secret_access_key": "none"}
    return closing(session.create_client(service, "us-east-1", endpoint_url=site.address, config=config, **keys))


def of_aws(code, status=400, headers=None):
    return Reply({"__type": f"com.amazonaws#{code}", "message": "no"}, status, headers)


def error_of(request):
    try:
        request()
    except Exception as error:
        return error
    raise AssertionError("the request has succeeded")


def get_item(client):
    return lambda *_: client.get_item(TableName="orders", Key={"id": {"S": "1"}})


def test_what_botocore_repeats_is_transient_and_nothing_else(session, site):
    from botocore.retries.standard import ThrottledRetryableChecker, TransientRetryableChecker

    codes = ThrottledRetryableChecker._THROTTLED_ERROR_CODES + TransientRetryableChecker._TRANSIENT_ERROR_CODES
    passing = [*map(of_aws, codes), of_aws("InternalServerError", 500), of_aws("Other", 503), HANG_UP]
    lasting = [of_aws("ValidationException"), of_aws("ConditionalCheckFailedException"), of_aws("AccessDenied", 403)]
    for site.reply in [*passing, *lasting]:
        site.requests.clear()
        with aws(session, site, retries=1) as client:
            error = error_of(get_item(client))
        assert sw.transient(error) == (len(site.requests) == 2) == (site.reply in passing), site.reply
    site.reply = SILENCE
    with aws(session, site) as client:
        assert sw.transient(error_of(get_item(client)))


def test_a_throttled_batch_waits_as_aws_asks_and_is_not_halved(session, site):
    site.reply = of_aws("ThrottlingException", headers={"x-amz-retry-after": 5})
    with aws(session, site) as client:
        assert wait_asked_by(error_of(get_item(client))) == 0.005
        call = sw.Call("get", get_item(client), batch=4, split=True, attempts=3, delay=0.001, errors=sw.transient)
        paths = sw.Replay("ids", range(4)) >> call >> sw.Count("out"), call.error >> sw.Count("bad")
        assert sw.Graph("job", *paths).run_to_end()["bad"].count == 4
    assert len(site.requests) == 1 + 3


@pytest.mark.parametrize(
    ("code", "is_transient"),
    [("throttlingException", True), ("modelStreamErrorException", True), ("validationException", False)],
)
def test_an_error_in_a_stream_of_aws_goes_by_its_code(session, site, code, is_transient):
    fields = {":message-type": "exception", ":exception-type": code, ":content-type": "application/json"}
    head = b"".join(
        struct.pack(f"!B{len(k)}sBH{len(v)}s", len(k), k.encode(), 7, len(v), v.encode()) for k, v in fields.items()
    )
    frame = struct.pack("!II", len(head) + 18, len(head))
    frame += struct.pack("!I", zlib.crc32(frame)) + head + b"{}"
    site.reply = Reply(frame + struct.pack("!I", zlib.crc32(frame)))
    with aws(session, site, "bedrock-runtime") as client:
        error = error_of(lambda: [*client.invoke_model_with_response_stream(modelId="m", body=b"{}")["body"]])
    assert (type(error).__name__, sw.transient(error)) == ("EventStreamError", is_transient)


def model_error(library, site, retries=0, stream=False):
    module = __import__(library)
    kind = module.OpenAI if library == "openai" else module.Anthropic
    seconds = 0.1 if site.reply is SILENCE else 30
    with kind(base_url=site.address, api_key="none", max_retries=retries, timeout=seconds) as client:
        create = (client.chat.completions if library == "openai" else client.messages).create
        return error_of(lambda: [*create(model="m", max_tokens=9, messages=[], stream=stream)])


@pytest.mark.parametrize("library", ["openai", "anthropic"])
def test_what_a_client_of_models_repeats_is_transient_and_nothing_else(library, site):
    answers = [(status, {}) for status in (400, 401, 403, 404, 408, 409, 413, 422, 429, 500, 501, 503, 529)]
    answers += [
        (400, {"x-should-retry": "true"}),
        (429, {"x-should-retry": "false"}),
        (500, {"x-should-retry": "false"}),
    ]
    for status, headers in answers:
        site.reply = Reply({"error": {"type": "other"}}, status, QUICK | headers)
        site.requests.clear()
        assert sw.transient(model_error(library, site, retries=1)) == (len(site.requests) == 2), site.reply
    for site.reply in HANG_UP, SILENCE:
        assert sw.transient(model_error(library, site))


@pytest.mark.parametrize(
    ("library", "status", "error", "is_transient"),
    [
        ("openai", 429, {"type": "insufficient_quota", "code": "insufficient_quota"}, False),
        ("openai", 429, {"type": "requests", "code": "project_spend_limit_exceeded"}, False),
        ("openai", 429, {"type": "tokens", "code": "rate_limit_exceeded"}, True),
        ("openai", 200, {"type": "server_error", "code": None}, True),
        ("openai", 200, {"type": "invalid_request_error", "code": "context_length_exceeded"}, False),
        (
            "anthropic",
            429,
            {"type": "rate_limit_error", "details": {"error_code": "enforced_spend_limit_reached"}},
            False,
        ),
        ("anthropic", 200, {"type": "overloaded_error"}, True),
        ("anthropic", 200, {"type": "api_error"}, True),
        ("anthropic", 200, {"type": "invalid_request_error"}, False),
    ],
)
def test_the_code_of_a_model_comes_before_the_status_also_in_a_stream(library, status, error, is_transient, site):
    body = json.dumps({"type": "error", "error": error | {"message": "no"}})
    event = ("event: error\n" if library == "anthropic" else "") + f"data: {body}\n\n"
    site.reply = (
        Reply(event.encode(), 200, {"Content-Type": "text/event-stream"})
        if status == 200
        else Reply(body.encode(), status)
    )
    own = RuntimeError()
    own.__cause__ = model_error(library, site, stream=True)
    assert type(own.__cause__).__module__.startswith(library)
    assert sw.transient(own.__cause__) == sw.transient(own) == is_transient
    timeout = TimeoutError()
    timeout.__context__ = own
    assert sw.transient(timeout)
