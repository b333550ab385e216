"""Writes a container image with one layer. The same input gives the same bytes."""
import hashlib
import io
import json
import os
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

MEDIA_TYPE = "application/vnd.oci.image"


@dataclass
class Link:
    target: str


# By path without the leading slash. None is an empty directory.
Files = Mapping[str, bytes | Link | None]


def archive(files: Files) -> bytes:
    entries = {str(parent): None for name in files
               for parent in PurePosixPath(name).parents[:-1]} | dict(files)
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as tar:
        for name, content in sorted(entries.items()):
            entry = tarfile.TarInfo(name)
            entry.mtime, entry.mode = int(os.environ.get("SOURCE_DATE_EPOCH", "0")), 0o755
            if isinstance(content, bytes):
                entry.size, entry.mode = len(content), 0o755 if content.startswith(b"\x7fELF") else 0o644
            elif isinstance(content, Link):
                entry.type, entry.linkname = tarfile.SYMTYPE, content.target
            else:
                entry.type = tarfile.DIRTYPE
            tar.addfile(entry, io.BytesIO(content) if isinstance(content, bytes) else None)
    return output.getvalue()


def write_image(path: Path, name: str, arch: str, files: Files, config: Mapping[str, object]) -> None:
    """`name` is a full reference with a tag. `config` has the image's Entrypoint, Env and Labels."""
    blobs: dict[str, bytes] = {}

    def add(kind: str, content: bytes) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        blobs[f"blobs/sha256/{digest}"] = content
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    def encode(value: object) -> bytes:
        return json.dumps(value).encode()

    platform: dict[str, object] = {"architecture": arch, "os": "linux"}
    layer = add("layer.v1.tar", archive(files))
    rootfs = {"type": "layers", "diff_ids": [layer["digest"]]}
    settings = add("config.v1+json", encode(dict(platform, config=config, rootfs=rootfs)))
    layer_path, settings_path = blobs
    parts = {"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}.manifest.v1+json", "config": settings,
             "layers": [layer]}
    names = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
    manifest = dict(add("manifest.v1+json", encode(parts)), platform=platform, annotations=names)
    blobs["oci-layout"] = encode({"imageLayoutVersion": "1.0.0"})
    blobs["index.json"] = encode({"schemaVersion": 2, "manifests": [manifest]})
    # Docker's own format, for its versions before 25.
    blobs["manifest.json"] = encode([{"Config": settings_path, "RepoTags": [name], "Layers": [layer_path]}])
    path.write_bytes(archive(blobs))
