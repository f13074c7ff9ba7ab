"""Runs the command-line tools against one broker."""

import json
import shlex
import subprocess
from typing import Any

from cluster import BINARY


class Cli:
    def __init__(self, web: str, url: str, *options: str) -> None:
        rest = ["--admin-url", web, *options]
        self.prefixes = {"admin": rest, "monitor": rest, "client": ["--url", url, *options]}

    def command(self, line: str) -> list[str]:
        tool, *arguments = shlex.split(line)
        return [str(BINARY), tool, *self.prefixes.get(tool, []), *arguments]

    def text(self, line: str, stdin: str = "", code: int = 0) -> str:
        """Expects the exit code `code`; returns the output on success and the error message otherwise."""
        done = subprocess.run(self.command(line), input=stdin, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == code, f"{line}: {done.stderr}"
        return done.stderr if code else done.stdout

    def admin(self, line: str) -> Any:
        return json.loads(self.text(f"admin {line}") or "null")
