"""What update stores."""

import asyncio
import unittest
from typing import Any

from dunlindb._http import Answer
from world import Sent, World, answer, problem, value, virtual

JSON, TEXT = "application/json", "text/plain; charset=utf-8"


def found(*values: dict[str, str]) -> Answer:
    doc = {"context": "c", "values": [{"value": '"new"', "content_type": JSON, **fields} for fields in values]}
    return answer(200, doc, Date="Sat, 01 Jan 2000 00:00:00 GMT")


class Update(unittest.TestCase):
    @virtual
    async def test_only_json_is_stored_as_json(self, w: World) -> None:
        options: Any
        for merged, options, want in [
            ("paid", {}, (b"paid", TEXT)), ("NaN", {}, (b"NaN", TEXT)), (b"\xff", {}, (b"\xff", "application/octet-stream")),
            ("[1]", {}, (b"[1]", JSON)), ([1], {}, (b"[1]", JSON)), ("paid", {"as_json": True}, (b'"paid"', JSON)),
            ("{}\r\n\r\n[2]", {}, (b"{}\r\n\r\n[2]", JSON)), ("{}\n{}\n", {"content_type": JSON}, (b"{}\n{}\n", JSON)),
            ("{}\n{", {}, (b"{}\n{", TEXT)), ("1 2", {}, (b"1 2", TEXT)), ("", {}, (b"", TEXT)), ("", {"content_type": JSON}, (b"", JSON)),
        ]:
            w.script = [found({}), answer(204)]
            await w.bucket.update("k", lambda _: merged, **options)
            self.assertEqual((w.sent[-1].body, w.sent[-1].headers["Content-Type"]), want)
        w.script = [found({})]
        with self.assertRaisesRegex(ValueError, "no JSON"):
            await w.bucket.update("k", lambda _: "paid", content_type="application/ld+json")

    @virtual
    async def test_the_encoding_stays_only_with_bytes(self, w: World) -> None:
        w.script = [found({"content_encoding": "gzip"})]
        await w.bucket.update("k", lambda _: b"\x1f\x8b", keep_encoding=True)
        self.assertEqual([w.sent[-1].headers[name] for name in ("Content-Type", "Content-Encoding")], [JSON, "gzip"])
        with self.assertRaisesRegex(TypeError, "gzip"):
            await w.bucket.update("k", lambda _: {"a": 1}, keep_encoding=True)

    @virtual
    async def test_identity_is_no_encoding(self, w: World) -> None:
        for merged, media in (b"paid", "application/octet-stream"), ("paid", TEXT), ([1], JSON):
            w.script = [found({"content_encoding": "gzip"}), answer(204)]
            await w.bucket.update("k", lambda _: merged, content_encoding="Identity", keep_encoding=True)
            self.assertEqual([w.sent[-1].headers.get(name) for name in ("Content-Type", "Content-Encoding")], [media, None])

    @virtual
    async def test_the_latest_expiry_of_the_siblings_stays(self, w: World) -> None:
        early, late = {"expires": "2000-01-01T00:01:00Z"}, {"expires": "2000-01-01T00:02:00.5Z"}
        for read, want in (found(late, early), {"expires": "2000-01-01T00:02:00.500000+00:00"}), (found(early, {}), {"ttl": "5.000s"}):
            w.script = [read, answer(204)]
            await w.bucket.update("k", lambda _: 1, ttl=5, keep_ttl=True)
            self.assertEqual(w.sent[-1].query, want)

    @virtual
    async def test_an_older_node_gets_the_rest_of_the_ttl_by_its_own_clock(self, w: World) -> None:
        w.script = [found({"expires": "2000-01-01T00:01:00Z"}), answer(400, {"parameter": "expires"}), answer(204)]
        await w.bucket.update("k", lambda _: 1, keep_ttl=True)
        self.assertAlmostEqual(float(w.sent[-1].query["ttl"][:-1]), 59, 1)

    @virtual
    async def test_updates_of_one_key_take_turns_after_a_conflict(self, w: World) -> None:
        count = 1

        def strong_key(sent: Sent) -> Answer:
            nonlocal count
            if sent.method == "GET":
                return value(str(count), ETag=f'"{count}"', Dunlin_Consistency="strong")
            if sent.headers["If-Match"] != f'"{count}"':
                return problem(412, "precondition")
            count = int(sent.body)
            return answer(204)

        w.script = [strong_key]
        await asyncio.gather(*(w.bucket.update("k", lambda old: old[0].json() + 1) for _ in range(300)))
        self.assertEqual(count, 301)
        self.assertLess(len(w.sent), 5 * 300)

    @virtual
    async def test_update_reads_again_if_others_have_filled_the_key(self, w: World) -> None:
        w.script = [found({}), problem(409, "too-many-siblings"), found({}, {}), answer(204)]
        await w.bucket.update("k", len)
        self.assertEqual(w.sent[-1].body, b"2")
