"""Uses the cluster at the given URL as an ordinary Python program does. TestProxies runs it."""
import json
import sys
import threading
from urllib.parse import urljoin

import requests

base = sys.argv[1]


def want(status, answer):
    assert answer.status_code == status, f"{answer.request.method} {answer.url}: {answer.status_code} {answer.text[:300]}"
    return answer


def client():
    s = requests.Session()
    s.trust_env = False  # no proxy but the one under test
    return s


http = client()

# Location and Link lead back through the proxy.
for i in range(5):
    made = want(201, http.post(f"{base}/kv/posted", data=str(i)))
    assert want(200, http.get(urljoin(made.url, made.headers["Location"]))).text == str(i)
keys, url = [], f"{base}/kv/posted?limit=2"
while url:
    page = want(200, http.get(url))
    keys += page.json()["keys"]
    url = page.links.get("next") and urljoin(page.url, page.links["next"]["url"])
assert len(keys) == 5, keys

# A read waits for a change.
url = f"{base}/kv/waited/k"
want(404, http.get(f"{url}?wait=100ms"))
threading.Timer(0.2, lambda: client().put(url, data="v")).start()
etag = want(200, http.get(f"{url}?wait=30s")).headers["ETag"]
want(304, http.get(f"{url}?wait=100ms", headers={"If-None-Match": etag}))

# 100 writes of a session that do not know of each other leave 100 cookies.
session = client()
for i in range(100):
    session.cookies.update(want(204, client().put(f"{base}/kv/session/k{i}?w=1&session=true", data="v")).cookies)
for i in range(100):
    want(200, session.get(f"{base}/kv/session/k{i}?r=1"))
assert len(session.cookies) < 10, session.cookies

# requests sends the whole batch before it reads. The results exceed the buffers of the sockets.
lines = 60_000
body = "".join(json.dumps({"op": "put", "bucket": "batch", "key": f"k{i}", "value": "x" * 400}) + "\n" for i in range(lines))
results = want(200, http.post(f"{base}/batch", data=body, timeout=300)).text.splitlines()
assert len(results) == lines and all(json.loads(r)["status"] == 204 for r in results), (len(results), results[-1])
