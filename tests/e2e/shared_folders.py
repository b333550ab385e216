"""Lets another user reach the checkout, the builds and Python below a private directory, such as a home.

The user's command gets a mount namespace in which an empty tmpfs covers the private directory, and only the
shared folders are mounted into it. All paths stay the same, and nothing needs to be cleaned up.
Without permission to mount, as in most containers, the command runs unchanged.
"""

import functools
import os
import shlex
import stat
import subprocess
from pathlib import Path

_UNSHARE = ["unshare", "--mount", "--propagation=slave"]
_shared = set()


@functools.cache
def _can_mount():
    return subprocess.run([*_UNSHARE, "true"], stderr=subprocess.DEVNULL, timeout=60).returncode == 0


def _is_private(folder):
    return not folder.stat().st_mode & stat.S_IXOTH


def share(folder):
    """Makes the folder reachable for later commands of as_user()."""
    _shared.update({Path(os.path.abspath(folder)), Path(folder).resolve()})


def _folders_to_mount():
    for folder in filter(os.path.isdir, sorted(_shared)):
        # A mount keeps the folder's own mode.
        yield from filter(os.path.isdir, folder.glob("[!.]*")) if _is_private(folder) else [folder]


def with_shared_folders(owner=None):
    """The words to put before a command that drops privileges. Directories of the uid `owner` stay as is."""
    folders = list(_folders_to_mount())
    lines = []
    for parent in sorted({parent for folder in folders for parent in folder.parents}):
        if not _is_private(parent) or parent.stat().st_uid == owner:
            continue
        # The working directory still refers to the covered directory.
        lines += [["cd", parent], ["mount", "-n", "-t", "tmpfs", "-o", "mode=0755", "shared", parent]]
        for folder in folders:
            if parent in folder.parents:
                source = folder.resolve()  # an absolute link would lead into the empty tmpfs
                if parent.resolve() in source.parents:
                    source = f"./{source.relative_to(parent.resolve())}"
                lines += [["mkdir", "-p", folder], ["mount", "-nc", "--rbind", source, folder]]
    if not lines or not _can_mount():
        return []
    mounts = " && ".join(shlex.join(map(str, line)) for line in lines)
    return [*_UNSHARE, "sh", "-c", f'(umask 022 && {mounts}) && exec "$@"', "sh"]


_CHECKOUT = Path(os.path.abspath(__file__)).parents[2]
share(_CHECKOUT)
share(_CHECKOUT / "build")  # has the downloaded programs, and may be a link
