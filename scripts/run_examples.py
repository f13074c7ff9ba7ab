"""Runs the examples in Markdown files against the binary PLERION_BIN: run_examples.py FILE…

Every `sh` and `python` block of a file runs in order, in one temporary directory. A block that starts
`plerion standalone` keeps running until the next such block or the end of the file. A block is skipped if the line
before it is `<!-- not run: REASON -->`.
"""

import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

BLOCK = re.compile(r"^(<!-- not run: [^\n]+ -->\n)?```(sh|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
FIRST_WEB_PORT = 8080
TIMEOUT_SECONDS = 240


def is_ready(port: int) -> bool:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/admin/v2/brokers/ready", timeout=5):
            return True
    except OSError:
        return False


@contextlib.contextmanager
def server(command: str, directory: str) -> Iterator[None]:
    """Runs a `plerion standalone` command, and waits until all its brokers are ready."""
    brokers = re.search(r"--brokers (\d+)", command)
    ports = range(FIRST_WEB_PORT, FIRST_WEB_PORT + (int(brokers[1]) if brokers else 1))
    if any(map(is_ready, ports)):
        sys.exit(f"another broker is using port {FIRST_WEB_PORT}; stop it first")
    with subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=directory) as process:
        try:
            deadline = time.monotonic() + TIMEOUT_SECONDS
            while not all(map(is_ready, ports)):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"failed to start: {command}")
                time.sleep(0.1)
            yield
        finally:
            process.terminate()


def run_file(path: Path) -> int:
    """Runs the examples of one file and returns their number."""
    blocks = [(language, code) for skipped, language, code in BLOCK.findall(path.read_text()) if not skipped]
    if not blocks:
        sys.exit(f"{path} has no examples")
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as running:
        for language, code in blocks:
            print(f"--- {path}\n{code}", end="", flush=True)
            command = code.replace("cargo run --release --", "plerion")
            if command.startswith("plerion standalone"):
                running.close()
                running.enter_context(server(command, directory))
                continue
            shell = [sys.executable] if language == "python" else ["bash", "-euo", "pipefail"]
            subprocess.run(
                [*shell, "-c", command], cwd=directory, stdin=subprocess.DEVNULL, check=True, timeout=TIMEOUT_SECONDS
            )
    return len(blocks)


def main() -> None:
    with tempfile.TemporaryDirectory() as tools:
        Path(tools, "plerion").symlink_to(Path(os.environ["PLERION_BIN"]).resolve())
        os.environ["PATH"] = tools + os.pathsep + os.environ["PATH"]
        print(f"\nexamples: {sum(run_file(Path(name)) for name in sys.argv[1:])} passed, 0 failed")


if __name__ == "__main__":
    main()
