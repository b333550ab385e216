#!/usr/bin/env python3
"""Unpacks mbedTLS into a build folder, connects the PSA driver, writes source.json and lists the sources."""
import argparse
import hashlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

OLDEST_PATCH_LEVEL = 7  # earlier releases lack security fixes; meson.build repeats it for -Dmbedtls=system
KEY = "attributes, key_buffer, key_buffer_size"
STATE = "&operation->ctx.nettle"


def try_driver(name: str, arguments: str) -> tuple[str, str]:
    return (
        name,
        f"{{ psa_status_t s = mesh_psa_{name}({arguments}); if (s != PSA_ERROR_NOT_SUPPORTED) return s; }}",
    )


def continue_hash(name: str, arguments: str) -> tuple[str, str]:
    return name, f"if (operation->id == kMeshPsaDriverId) return mesh_psa_{name}({arguments});"


# The statement added at the top of each psa_driver_wrapper_NAME. Editing these functions is upstream's way
# of adding a driver. There are no opaque drivers, so every key buffer holds a plain key.
DISPATCH = {
    "psa_crypto_driver_wrappers.h": [
        try_driver(
            "sign_hash", f"{KEY}, alg, hash, hash_length, signature, signature_size, signature_length"
        ),
        try_driver("verify_hash", f"{KEY}, alg, hash, hash_length, signature, signature_length"),
        try_driver(
            "key_agreement",
            f"{KEY}, alg, peer_key, peer_key_length, "
            "shared_secret, shared_secret_size, shared_secret_length",
        ),
        try_driver("hash_compute", "alg, input, input_length, hash, hash_size, hash_length"),
        (
            "hash_setup",
            f"if (mesh_psa_hash_setup({STATE}, alg) == PSA_SUCCESS) "
            "{ operation->id = kMeshPsaDriverId; return PSA_SUCCESS; }",
        ),
        (
            "hash_clone",
            "if (source_operation->id == kMeshPsaDriverId) "
            "{ *target_operation = *source_operation; return PSA_SUCCESS; }",
        ),
        continue_hash("hash_update", f"{STATE}, input, input_length"),
        continue_hash("hash_finish", f"{STATE}, hash, hash_size, hash_length"),
        continue_hash("hash_abort", STATE),
    ],
    "psa_crypto_driver_wrappers_no_static.c": [
        try_driver("export_public_key", f"{KEY}, data, data_size, data_length")
    ],
}


def insert_after(path: Path, pattern: str, addition: str) -> None:
    text, count = re.subn(
        pattern,
        f"\\g<0>\n{addition} /* added by meshd */\n",
        path.read_text(encoding="utf-8"),
        flags=re.M,
    )
    if count != 1:
        sys.exit(f"cannot patch mbedTLS: {path.name} has {count} matches for '{pattern}' instead of one")
    path.write_text(text, encoding="utf-8")


def add_driver(tree: Path) -> None:
    for name, statements in DISPATCH.items():
        path = tree / "library" / name
        insert_after(path, r'^#include "common.h"', '#include "net/mbedtls/driver.h"')
        for function, statement in statements:
            insert_after(path, rf"psa_status_t psa_driver_wrapper_{function}\([^)]*\)\s*{{", statement)
    contexts = tree / "include/psa/crypto_driver_contexts_primitives.h"
    insert_after(contexts, r'^#include "psa/crypto_driver_common.h"', "#include <nettle/sha2.h>")
    insert_after(contexts, r"mbedtls_psa_hash_operation_t mbedtls_ctx;", "struct sha256_ctx nettle;")


def allow_long_rsa_keys(tree: Path) -> None:
    """meshd accepts RSA keys of up to 8,192 bits. PSA's limit of 4,096 is not a configuration option."""
    limit = "PSA_VENDOR_RSA_MAX_KEY_BITS"
    insert_after(
        tree / "include/psa/crypto_sizes.h",
        f"^#define {limit} 4096u",
        f"#undef {limit}\n#define {limit} 8192u",
    )


def allow_critical_extensions(tree: Path) -> None:
    """meshd enforces name constraints itself. Policies matter only to a verifier that requires one."""
    names = ("NAME_CONSTRAINTS", "CERTIFICATE_POLICIES", "POLICY_MAPPINGS", "INIHIBIT_ANYPOLICY")
    known = " || ".join(f"MBEDTLS_OID_CMP(MBEDTLS_OID_{name}, &extn_oid) == 0" for name in names)
    path = tree / "library/x509_crt.c"
    insert_after(path, r"end_ext_octet = \*p \+ len;", f"if ({known}) is_critical = 0;")


def allow_unordered_chains(tree: Path) -> None:
    """Also looks for an issuer among the earlier intermediates (RFC 8446, section 4.4.2).

    Every link is still verified, and the limit on a chain's length ends a cycle.
    """
    insert_after(
        tree / "library/x509_crt.c",
        r"/\* No parent\? We're done here \*/",
        "if (parent == NULL && child != crt && x509_name_cmp(&child->issuer, &child->subject) != 0) "
        "{ ret = x509_crt_find_parent_in(child, crt->next, &parent, &signature_is_good, 0, "
        "ver_chain->len - 1, self_cnt, NULL, &now); if (ret != 0) return ret; }",
    )


def allow_long_messages(tree: Path) -> None:
    """Enlarges the buffer for reassembling handshake messages by the configuration's user data."""
    length = "MBEDTLS_SSL_IN_BUFFER_LEN"
    insert_after(
        tree / "library/ssl_misc.h",
        r"\+ \(MBEDTLS_SSL_CID_IN_LEN_MAX\)\)\n#endif",
        f"#undef {length}\n#define {length} (MBEDTLS_SSL_HEADER_LEN + MBEDTLS_SSL_IN_PAYLOAD_LEN + "
        "(ssl->conf != NULL ? ssl->conf->user_data.n : 0))",
    )
    # mbedtls_ssl_setup() computes the length before the context has its configuration.
    insert_after(tree / "library/ssl_tls.c", r"^    ssl->conf = conf;", f"in_buf_len = {length};")


def skip_early_data(tree: Path) -> None:
    """A server that declines early data must skip it (RFC 8446, section 4.2.10).

    mbedTLS does so only for its own tickets. meshd's limit on the bytes of a handshake bounds the amount.
    """
    path = tree / "library/ssl_msg.c"
    offered = (
        "ssl->conf->endpoint == MBEDTLS_SSL_IS_SERVER && ssl->handshake != NULL && "
        "(ssl->handshake->received_extensions & MBEDTLS_SSL_EXT_MASK(EARLY_DATA)) != 0"
    )
    skip = "return MBEDTLS_ERR_SSL_CONTINUE_PROCESSING;"
    insert_after(  # until the second ClientHello
        path,
        r"^static int ssl_prepare_record_content\([^)]*\)\s*{",
        f"if ({offered} && ssl->handshake->hello_retry_request_flag && ssl->transform_in == NULL && "
        f"rec->type == MBEDTLS_SSL_MSG_APPLICATION_DATA) {skip}",
    )
    insert_after(  # until the first record that decrypts
        path,
        r'MBEDTLS_SSL_DEBUG_RET\(1, "ssl_decrypt_buf", ret\);',
        f"if ({offered} && ssl->tls_version == MBEDTLS_SSL_VERSION_TLS1_3 && "
        "old_msg_type == MBEDTLS_SSL_MSG_APPLICATION_DATA && "
        f"MBEDTLS_GET_UINT64_BE(ssl->in_ctr, 0) == 0) {skip}",
    )


def unpack(tarball: Path, debian: Path | None, tree: Path) -> None:
    subprocess.run(["tar", "-xf", tarball, "--no-same-owner", "--strip-components=1", "-C", tree], check=True)
    if debian is None:
        return
    subprocess.run(["tar", "-xf", debian, "--no-same-owner", "-C", tree], check=True)
    series = tree / "debian/patches/series"  # Debian may ship security fixes as patches
    for name in re.findall(r"^[^#\s]+", series.read_text(), re.M) if series.exists() else []:
        subprocess.run(
            ["patch", "-p1", "--batch", "--silent", "-d", tree, "-i", series.parent / name], check=True
        )


def checked_version(tree: Path) -> str:
    header = tree / "include/mbedtls/build_info.h"
    found = re.search(
        r'MBEDTLS_VERSION_STRING\s+"(3\.6\.(\d+)[^"]*)"', header.read_text() if header.exists() else ""
    )
    if not found or int(found[2]) < OLDEST_PATCH_LEVEL:
        problem = f"mbedTLS {found[1]} lacks security fixes" if found else "the tarball is not mbedTLS 3.6"
        sys.exit(f"{problem}; use 3.6.{OLDEST_PATCH_LEVEL} or a later 3.6 release")
    return found[1]


def sha256(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def prepare(source: Path, output: Path) -> None:
    tarball = min(source.glob("*.orig.tar.*"), default=source) if source.is_dir() else source
    debian = next(source.glob("*.debian.tar.*"), None) if source.is_dir() else None
    tree, manifest = output / "source", output / "source.json"
    facts = {
        "name": "mbedtls",
        "tarball": str(tarball),
        "sha256": sha256(tarball),
        "debian_version": debian and debian.name.partition("_")[2].partition(".debian.tar")[0],
        "debian_sha256": debian and sha256(debian),
        "patch_sha256": sha256(Path(__file__)),
        "license": "Apache-2.0 OR GPL-2.0-or-later",
        "license_file": str(tree / "LICENSE"),
    }
    if tree.exists() and manifest.exists() and facts.items() <= json.loads(manifest.read_text()).items():
        return
    manifest.unlink(missing_ok=True)
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    with tempfile.TemporaryDirectory(dir=output) as work:
        unpack(tarball, debian, Path(work))
        facts["version"] = checked_version(Path(work))
        for name in ("include", "library", "LICENSE"):
            (Path(work) / name).rename(tree / name)
    add_driver(tree)
    allow_long_rsa_keys(tree)
    allow_critical_extensions(tree)
    allow_unordered_chains(tree)
    allow_long_messages(tree)
    skip_early_data(tree)
    (tree / "include/mbedtls/build_info.h").touch()  # makes ninja recompile every source
    manifest.write_text(json.dumps(facts, indent=2) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--source",
        required=True,
        type=Path,
        help="a release tarball, or a folder with Debian's source package",
    )
    parser.add_argument("--output", required=True, type=Path)
    arguments = parser.parse_args()
    output = arguments.output.resolve()
    try:
        prepare(arguments.source, output)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot unpack mbedTLS from {arguments.source}: {error}")
    print(*sorted(output.glob("source/library/*.c")), sep="\n")


if __name__ == "__main__":
    main()
