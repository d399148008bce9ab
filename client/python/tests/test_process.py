"""The blocking client in a process that forks, exits, collects garbage, or gets signals."""

import ast
import graphlib
import signal
import unittest
from pathlib import Path

import dunlindb
from server import Handler, Scripted


class Process(Scripted):
    def interrupt(self, script: str, want: str) -> None:
        child = self.start(script)
        self.expect("asked")
        child.send_signal(signal.SIGALRM)
        self.expect("left")
        self.prints(child, want)

    def test_a_fork_without_hooks(self) -> None:
        self.prints(self.start("""
            import ctypes, os, sys, types
            sys.modules["uwsgi"] = types.SimpleNamespace(worker_id=lambda: 0)
            ports = {b.get("k").text for _ in range(2)}
            if not ctypes.PyDLL(None).fork():
                del sys.modules["uwsgi"]
                os._exit(b.get("k").text in ports)
            print(os.wait()[1], b.get("k").text in ports)
        """), "0 True")

    def test_first_calls_at_exit_and_in_a_last_finalizer(self) -> None:
        self.prints(self.start("""
            import atexit
            class Last:
                def __del__(self, b=b):
                    print(b.put("k", json=[1], ttl=5).fence, b.get("k").context)
            last = Last()
            atexit.register(lambda: print(b.get("k").context))
        """), "c\n5 c")

    def test_the_very_first_call_in_a_last_finalizer(self) -> None:
        self.prints(self.start("""
            class Last:
                def __del__(self, b=b):
                    print(b.get("k").context)
            last = Last()
        """), "c")

    def test_a_lock_in_an_unfinished_generator_is_released_at_exit(self) -> None:
        self.prints(self.start("""
            def work():
                with b.lock("k"):
                    yield
            unfinished = work()
            next(unfinished)
        """), "")
        self.assertEqual([method for method, _ in Handler.writes], ["PUT", "DELETE"])

    def test_finalizers_call_the_client_in_the_middle_of_calls(self) -> None:
        self.prints(self.start("""
            import gc
            done = []
            class Cycle:
                def __init__(self):
                    self.me = self
                def __del__(self):
                    done.append(b.get("k"))
            for threshold in range(1, 101):
                gc.set_threshold(threshold)
                Cycle()
                b.get("k")
            while len(done) < 100:
                gc.collect()
            print(all(done))
        """), "True")

    def test_a_signal_handler_closes_a_watch(self) -> None:
        self.interrupt("""
            import signal
            with b.watch("hang") as watch:
                signal.signal(signal.SIGALRM, lambda *_: watch.close())
                print(list(watch))
        """, "[]")

    def test_an_interrupted_acquire_settles_its_write_and_removes_the_key(self) -> None:
        self.interrupt("""
            import signal
            def expire(*_):
                raise TimeoutError("mine")
            signal.signal(signal.SIGALRM, expire)
            try:
                b.lock("hang", ttl=600).acquire()
            except TimeoutError as error:
                print(error)
        """, "mine")
        first, second, third = Handler.writes
        self.assertEqual((second, third[0]), (first, "DELETE"))


class Modules(unittest.TestCase):
    def test_imports_form_no_circle(self) -> None:
        graph = {
            file.stem: {
                node.module or name.name
                for node in ast.walk(ast.parse(file.read_text())) if isinstance(node, ast.ImportFrom) and node.level for name in node.names
            }
            for file in Path(dunlindb.__file__).parent.glob("*.py")
        }
        self.assertEqual(set(graphlib.TopologicalSorter(graph).static_order()), set(graph))
