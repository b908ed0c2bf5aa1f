"""The layer of the CI image that has a shell, Git and CA certificates.

needs: Debian's or Ubuntu's bash, busybox-static, ca-certificates, git and tini
"""

from pathlib import Path

import system_files
from formats import Entry
from system_files import output_of, require

CA_DIRECTORY = Path("/usr/share/ca-certificates/mozilla")
GIT_DIRECTORY = Path("/usr/lib/git-core")
# GitHub Actions and Azure Pipelines run their own Node.js in the job's container.
NODE_LIBRARIES = ["libstdc++.so.6", "libdl.so.2", "libpthread.so.0", "librt.so.1"]
# A runner checks the repository out as another user than that of the job.
GIT_CONFIG = b"[safe]\n\tdirectory = *\n"


def git_files(git: Path) -> tuple[list[Path], list[Entry]]:
    """Returns the programs, and their links and settings."""
    helpers = ["git-remote-http", "git-sh-i18n", "git-sh-i18n--envsubst", "git-sh-setup", "git-submodule"]
    programs = [git, *(GIT_DIRECTORY / name for name in helpers)]

    links = {"git": git, "git-upload-pack": git, "git-remote-https": GIT_DIRECTORY / "git-remote-http"}
    entries = [Entry(f"{str(GIT_DIRECTORY)[1:]}/{name}", 0o777, link=str(target)) for name, target in links.items()]
    return programs, [*entries, Entry("etc/gitconfig", data=GIT_CONFIG), Entry("usr/share/git-core/templates", 0o755)]


def layer(kedgectl_libraries: list[Path]) -> list[Entry]:
    busybox = require("busybox", "busybox-static")
    bash = require("bash", "bash")
    git_programs, git_entries = git_files(require("git", "git"))
    programs = [busybox, bash, require("tini", "tini"), *git_programs]

    c_library = next(path for path in system_files.libraries([bash]) if path.name == "libc.so.6")
    for_node = [c_library.with_name(name) for name in NODE_LIBRARIES]
    files = sorted({*programs, *for_node, *kedgectl_libraries, *system_files.libraries([*programs, *for_node])})

    applets = [name for name in output_of(busybox, "--list").split() if name != "busybox"]
    links = [Entry(f"usr/bin/{name}", 0o777, link="busybox") for name in applets]

    # The machine's own bundle may contain private CAs.
    certificates = sorted(CA_DIRECTORY.glob("*.crt"))
    if not certificates:
        raise SystemExit(f"{CA_DIRECTORY} is empty; install the package ca-certificates")
    bundle = Entry("etc/ssl/certs/ca-certificates.crt", data=b"".join(path.read_bytes() for path in certificates))

    entries = [*links, *git_entries, bundle, Entry("bin", 0o777, link="usr/bin")]
    return entries + system_files.copy(files) + system_files.describe([*files, certificates[0]])
