"""The ends of a catch-up, of a dropped bucket's feed and of a range delete, against fake nodes."""

import unittest
from typing import Any
from unittest import mock

import dunlindb
from dunlindb._http import Answer
from server import Handler, Served
from world import World, answer, problem, virtual

NO_FEED, ENDED = problem(409, "no-feed"), problem(410, "start-over")
NO_UNTIL = answer(400, {"type": "urn:dunlin:problem:parameter", "parameter": "until"})
DROPPED = answer(410, {"type": "urn:dunlin:problem:start-over", "detail": "gone", "cause": "dropped"})


def page(cursor: str, **fields: Any) -> Answer:
    return answer(200, {"changes": [], "cursor": cursor, **fields})


def more(cursor: str, until: str) -> Answer:
    return page(cursor, more=True, until=until)


class Feeds(unittest.TestCase):
    async def follow(self, w: World, *script: Answer) -> tuple[list[str], list[str]]:
        """Follows from the cursor A until the script's last answer ends the loop. Returns a text for each request and each page."""
        w.script, pages = list(script), []
        with self.assertRaises(dunlindb.DunlinError) as caught:
            async for p in w.bucket.changes(cursor="A"):
                flags = [name for name in ("reset", "more", "caught_up", "complete", "moving", "dropped") if getattr(p, name)]
                pages.append(" ".join([p.cursor, *flags, *filter(None, [p.reason])]))
        self.assertEqual(caught.exception.status, script[-1].status)
        return [sent.query.get("cursor", "") + sent.query.get("until", "") for sent in w.sent], pages

    @virtual
    async def test_only_the_first_catch_up_sends_the_latest_token(self, w: World) -> None:
        end = page("D", more=True, caught_up=True, moving=True)
        got = await self.follow(w, more("B", "1"), more("C", "2"), end, more("E", "3"), NO_FEED)
        self.assertEqual(got, (["A", "B1", "C2", "D", "E"], ["B more", "C more", "D more caught_up moving", "E more"]))

    @virtual
    async def test_the_token_outlasts_failures_and_a_page_of_an_older_node(self, w: World) -> None:
        with self.assertLogs("dunlindb"):
            got = await self.follow(w, more("B", "1"), *[problem(503, "not-ready")] * 7, page("C", more=True), page("D"), NO_FEED)
        self.assertEqual(got, (["A", *["B1"] * 8, "C1", "D"], ["B more", "C more", "D caught_up"]))

    @virtual
    async def test_an_older_node_refuses_the_token(self, w: World) -> None:
        with self.assertNoLogs("dunlindb"):
            got = await self.follow(w, more("B", "1"), NO_UNTIL, more("C", "2"), NO_UNTIL)
        self.assertEqual(got, (["A", "B1", "B", "C2", "C"], ["B more", "C more"]))

    @virtual
    async def test_a_start_over_drops_the_token_and_keeps_the_copy(self, w: World) -> None:
        self.assertEqual(await self.follow(w, more("B", "1"), ENDED, NO_FEED), (["A", "B1", ""], ["B more"]))

    @virtual
    async def test_a_reset_begins_another_catch_up(self, w: World) -> None:
        got = await self.follow(w, page("B"), ENDED, more("C", "1"), NO_FEED)
        self.assertEqual(got, (["A", "B", "", "C1"], ["B caught_up", "C reset more start-over"]))

    @virtual
    async def test_a_drop_empties_the_copy(self, w: World) -> None:
        self.assertEqual(await self.follow(w, DROPPED, NO_FEED), (["A", ""], ["A reset caught_up dropped gone"]))

    @virtual
    async def test_the_feed_is_back_after_a_drop(self, w: World) -> None:
        got = await self.follow(w, more("B", "1"), DROPPED, more("C", "2"), NO_FEED)
        self.assertEqual(got, (["A", "B1", "", "C2"], ["B more", "B reset caught_up dropped gone", "C reset more gone"]))

    def test_a_page_can_be_built_and_matched_as_in_release_0_4(self) -> None:
        for has_more in True, False:
            match dunlindb.Page([], "A", has_more, False, [], True, "why"):
                case dunlindb.Page([], "A", _, False, [], True, "why") as p:
                    self.assertEqual((p.caught_up, p.moving, p.dropped), (not has_more, False, False))
                case _:
                    self.fail("the fields have moved")


INCOMPLETE = [
    answer(202, {"deleted": 1, "next": "a1", "incomplete": True, "missing": ["n3", "n2"]}),
    answer(202, {"deleted": 2, "next": "a3", "incomplete": True, "missing": ["n3", "n1"]}),
    answer(200, {"deleted": 4}),
]


class RangeDeletes(unittest.TestCase):
    @virtual
    async def test_the_callback_gets_all_missing_members_once(self, w: World) -> None:
        for callback in mock.Mock(), mock.AsyncMock():
            w.script = INCOMPLETE.copy()
            with self.assertNoLogs("dunlindb"):
                self.assertEqual(await w.bucket.delete_range(prefix="a", on_incomplete=callback), 7)
            callback.assert_called_once_with(["n1", "n2", "n3"])
        callback.assert_awaited_once()

    @virtual
    async def test_without_a_callback_one_warning_names_the_members(self, w: World) -> None:
        for script, names in (INCOMPLETE, "n1, n2, n3"), ([answer(200, {"deleted": 7, "incomplete": True})], "some members"):
            w.script = script.copy()
            with self.assertLogs("dunlindb", "WARNING") as logs:
                self.assertEqual(await w.bucket.delete_range(prefix="a"), 7)
            (line,) = logs.output
            self.assertRegex(line, f"keys may stay.*{names}.*repeat the call")

    @virtual
    async def test_a_complete_or_failed_delete_reports_nothing(self, w: World) -> None:
        w.script = [INCOMPLETE[-1], INCOMPLETE[0], problem(403, "forbidden")]
        await w.bucket.delete_range(prefix="a", on_incomplete=self.fail)
        with self.assertRaises(dunlindb.Forbidden):
            await w.bucket.delete_range(prefix="a", on_incomplete=self.fail)

    @virtual
    async def test_a_wrong_callback_deletes_nothing(self, w: World) -> None:
        wrong: Any = True
        with self.assertRaisesRegex(TypeError, "on_incomplete"):
            await w.bucket.delete_range(prefix="a", on_incomplete=wrong)
        self.assertEqual(w.sent, [])


class Blocking(Served):
    def test_the_callback_may_use_the_client(self) -> None:
        def delete(handler: Handler) -> None:
            body = b'{"deleted":2,"incomplete":true,"missing":["n2"]}'
            handler.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        seen = []
        with mock.patch.object(Handler, "do_DELETE", delete):
            self.assertEqual(self.bucket.delete_range(prefix="a", on_incomplete=lambda names: seen.append((names, bool(self.port())))), 2)
        self.assertEqual(seen, [(["n2"], True)])
