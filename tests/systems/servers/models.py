"""The answers of a mock for the APIs of OpenAI and Anthropic. A WebSite serves them."""

import json

from tests.systems.servers.web import Reply

_JSON = {"Content-Type": "application/json"}


def pointing_at(site):
    """Return the replacements in an example's code that make its client use this mock."""
    return {"(max_retries=": f'(base_url="{site.address}", api_key="none", max_retries='}


def refusal(status, headers=None):
    return Reply({"type": "error", "error": {"type": "error", "message": "refused"}}, status, _JSON | (headers or {}))


def answer_of_a_model(request):
    """Answer with the last word of a prompt in capitals, or with the length of each text. Refuse an empty text."""
    asked = json.loads(request.body)
    if request.path == "/embeddings":
        data = [{"index": n, "embedding": [len(text), 1.0]} for n, text in enumerate(asked["input"])]
        return Reply({"data": data}, headers=_JSON) if all(asked["input"]) else refusal(400)
    word = asked["messages"][0]["content"].split()[-1].upper()
    by_path = {
        "/chat/completions": {"choices": [{"index": 0, "message": {"role": "assistant", "content": word}}]},
        "/v1/messages": {"type": "message", "role": "assistant", "content": [{"type": "text", "text": word}]},
    }
    return Reply(by_path[request.path], headers=_JSON)
