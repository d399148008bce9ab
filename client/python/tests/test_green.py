"""The blocking client under gevent and eventlet."""

from server import Scripted

PATCHES = "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"


class Green(Scripted):
    def test_a_child_outlives_inherited_calls_and_lets_go_of_their_connections(self) -> None:
        for patch in PATCHES:
            with self.subTest(patch):
                child = self.start("""
                    import contextlib, concurrent.futures, os, select, sys, time
                    def hang():
                        with contextlib.suppress(concurrent.futures.CancelledError):
                            list(watch)
                    watch = b.watch("hang")
                    if "gevent" in sys.modules:
                        sys.modules["gevent"].spawn(hang)
                    else:
                        sys.modules["eventlet"].spawn(hang)
                    select.select([sys.stdin], [], [])
                    os.read(0, 1)
                    done, tell = os.pipe()
                    if not os.fork():
                        time.sleep(0.01)
                        os.write(tell, b.get("k").context.encode())
                        os.read(0, 1)
                        os._exit(0)
                    os.close(tell)
                    print(os.read(done, 1), flush=True)
                    os._exit(0)
                """, patch)
                assert child.stdin
                self.expect("asked")
                print(end="x", file=child.stdin, flush=True)
                self.expect("left")  # the parent has ended, and the child still runs
                self.prints(child, "b'c'")

    def test_the_first_call_in_a_last_finalizer(self) -> None:
        for patch in PATCHES:
            with self.subTest(patch):
                self.prints(self.start("""
                    import os
                    def make():
                        class Last:
                            def __del__(self, b=b, write=os.write):
                                write(1, b.get("k").context.encode())
                        return Last()
                    last = make()
                """, patch), "c")
