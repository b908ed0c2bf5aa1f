"""Runs a temporary PostgreSQL server, as the baseline for query times. It listens only on a Unix socket."""

import contextlib
import glob
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator

SETTINGS = """
listen_addresses= shared_buffers=1GB work_mem=64MB maintenance_work_mem=1GB max_wal_size=8GB random_page_cost=1.1 jit=off
"""


def find_programs() -> pathlib.Path | None:
    """Returns the directory of the server programs. Debian does not put them on the PATH."""
    search_path = os.pathsep.join([os.environ["PATH"], *glob.glob("/usr/lib/postgresql/*/bin")])
    initdb = shutil.which("initdb", path=search_path)
    return pathlib.Path(initdb).resolve().parent if initdb else None


def copy(table: str, rows: Iterable[Iterable[object]]) -> Iterator[str]:
    """Yields a psql script that inserts rows. Values must not need escaping."""
    yield f"copy {table} from stdin;\n"
    for row in rows:
        yield "\t".join(map(str, row)) + "\n"
    yield "\\.\n"


class Database:
    def __init__(self, programs: pathlib.Path, directory: pathlib.Path) -> None:
        self.programs, self.directory = programs, directory

    def run(self, script: Iterable[str]) -> str:
        command = [str(self.programs / "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", str(self.directory)]
        command += ["-U", "estate", "postgres"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
            assert psql.stdin
            psql.stdin.writelines(script)
            output, _ = psql.communicate()

        if psql.returncode != 0:
            raise SystemExit(f"psql failed with status {psql.returncode}: {output[-500:]}")
        return output

    def times_ms(self, query: str, arguments: list[list[str]]) -> list[float]:
        """Executes a prepared statement once for each list of arguments. psql measures the times."""
        script = [f"prepare query as {query};\n\\o /dev/null\n\\timing on\n"]
        for values in arguments:
            literals = ", ".join(f"'{value}'" for value in values)
            script.append(f"execute query({literals});\n" if values else "execute query;\n")
        return [float(time) for time in re.findall(r"^Time: ([\d.]+) ms", self.run(script), re.M)]

    def describe(self) -> str:
        query = "select current_setting('server_version'), pg_database_size('postgres') / 1024 / 1024;"
        version, size_mib = self.run([query]).strip().split("|")
        return f"PostgreSQL {version.split()[0]}, {int(size_mib):,} MiB on disk"


@contextlib.contextmanager
def server() -> Iterator[Database]:
    """Starts an empty server in the temporary directory, and deletes it afterwards."""
    programs = find_programs()
    if not programs:
        raise SystemExit("initdb is not on the PATH; install PostgreSQL")

    # PostgreSQL refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="kedge-postgres-") as directory:
        if user:
            shutil.chown(directory, user)

        def run(program: str, *arguments: str) -> None:
            command = [str(programs / program), "-D", f"{directory}/data", *arguments]
            subprocess.run(command, check=True, user=user, cwd=directory, stdout=subprocess.DEVNULL)

        options = " ".join(f"-c {setting}" for setting in [*SETTINGS.split(), f"unix_socket_directories={directory}"])
        run("initdb", "-U", "estate", "-A", "trust", "--no-locale", "-E", "UTF8")
        run("pg_ctl", "-w", "-l", f"{directory}/log", "-o", options, "start")
        try:
            yield Database(programs, pathlib.Path(directory))
        finally:
            run("pg_ctl", "-w", "-m", "immediate", "stop")
