"""The tests of object stores rely on these properties of their S3 server, and of the line to it."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError, ConnectionClosedError, EndpointConnectionError

from tests.systems.servers.seaweed import Access
from tests.waiting import wait_until


def create(access, url, body=b"rows"):
    """Put an object unless it exists, and return the status of the answer."""
    bucket, _, key = url.removeprefix("s3://").partition("/")
    try:
        answer = access.client.put_object(Bucket=bucket, Key=key, Body=body, IfNoneMatch="*")
    except ClientError as error:
        answer = error.response
    return answer["ResponseMetadata"]["HTTPStatusCode"]


def test_a_wrong_secret_is_refused(s3):
    stranger = Access()
    stranger.port, stranger.secret = s3.port, "another"
    assert create(stranger, f"{s3.new_url()}/a") == 403


def test_only_one_of_several_writers_creates_an_object(s3):
    url = s3.new_url()
    with ThreadPoolExecutor(3) as pool:
        assert sorted(pool.map(lambda body: create(s3, f"{url}/a", body), [b"1", b"2", b"3"])) == [200, 412, 412]


def test_a_request_whose_answer_is_lost_is_carried_out(s3, s3_relay):
    url = s3.new_url()
    s3_relay.lose_answer(rb"PUT \S*/b ")
    assert create(s3_relay, f"{url}/a") == 200
    with pytest.raises(ConnectionClosedError):
        create(s3_relay, f"{url}/b")
    assert (s3.keys(url), s3_relay.lost) == (["a", "b"], 1)
    assert create(s3_relay, f"{url}/b") == 412


def test_a_line_that_refuses_connections_can_be_mended(s3, s3_relay):
    url = s3.new_url()
    s3_relay.refuse()
    with pytest.raises(EndpointConnectionError):
        create(s3_relay, f"{url}/a")
    s3_relay.mend()
    assert create(s3_relay, f"{url}/a") == 200


def test_a_frozen_line_holds_a_request_until_it_is_mended(s3, s3_relay):
    url = s3.new_url()
    s3_relay.freeze()
    with ThreadPoolExecutor(1) as pool:
        status = pool.submit(create, s3_relay, f"{url}/a")
        wait_until(lambda: s3_relay.requests)
        stored = s3.keys(url)
        s3_relay.mend()
        assert (stored, status.result()) == ([], 200)


def test_a_cut_ends_the_open_connections(s3_relay):
    with socket.create_connection(("127.0.0.1", s3_relay.port)) as line:
        line.sendall(b"GET /unfinished HTTP/1.1\r\n")
        wait_until(lambda: s3_relay.requests)
        s3_relay.cut()
        assert line.recv(1) == b""
