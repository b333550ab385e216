// The encrypted backup file (docs/internals/formats/backup.md): a snapshot plus what is needed to start a
// server from it. No I/O; any thread. Both directions hold the whole file in memory.
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "base/schema/message.h"
#include "base/time.h"
#include "model/catalog/snapshot_file.h"

namespace mesh::server {

inline constexpr std::uint32_t kBackupIterations = 600'000;
inline constexpr std::uint32_t kBackupIterationsMax = 10'000'000;
inline constexpr std::size_t kBackupManifestBytesMax = std::size_t{64} << 10;
inline constexpr std::uint64_t kBackupBytesMax = model::kSnapshotBytesMax + 2 * kBackupManifestBytesMax;
inline constexpr std::size_t kPassphraseBytesMin = 12;
inline constexpr std::size_t kPassphraseBytesMax = 1024;

#define MESH_BACKUP_MANIFEST_FIELDS(F)                                   \
  F(1, WallTime, created_at, "CreatedAt", "when the backup was written") \
  F(2, std::string, ca_key, "CAKey", "contents of ca.key", kHidden)      \
  F(3, ListOf<std::string>, peers, "Peers", "gossip ADDRESS:PORT of some live agents")
struct BackupManifest {
  MESH_MESSAGE(BackupManifest, MESH_BACKUP_MANIFEST_FIELDS)
};

struct Backup {
  BackupManifest manifest;
  Bytes snapshot;  // a complete snapshot file
};

// The passphrase in the contents of a passphrase file: its only line, without a byte order mark or
// surrounding white space. Errors: Invalid. The message never quotes the contents.
[[nodiscard]] Result<std::string> parse_passphrase(std::string_view contents);

// Uses a fresh random salt. REQUIRES a manifest and a snapshot within their limits.
[[nodiscard]] Bytes encrypt_backup(const Backup& backup, std::string_view passphrase,
                                   std::uint32_t iterations = kBackupIterations);

// Does not parse the snapshot. Errors: Invalid (not a backup, or the wrong passphrase), Corrupt, Unsupported.
[[nodiscard]] Result<Backup> decrypt_backup(ByteView file, std::string_view passphrase,
                                            std::uint32_t iterations_max = kBackupIterationsMax);

}  // namespace mesh::server
