#include "server/backup/backup_file.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/text/scan.h"
#include "net/crypto/crypto.h"
#include "net/crypto/passphrase_key.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(BackupManifest, MESH_BACKUP_MANIFEST_FIELDS)

namespace {

constexpr std::string_view kBackupMagic = "MESHBKUP";
constexpr std::uint8_t kBackupVersion = 1;
constexpr std::size_t kSaltBytes = 16;
constexpr std::size_t kIterationsOffset = kBackupMagic.size() + 1;
constexpr std::size_t kSaltOffset = kIterationsOffset + 4;
constexpr std::size_t kBackupHeaderBytes = kSaltOffset + kSaltBytes;
constexpr std::size_t kManifestLengthBytes = 4;
constexpr std::size_t kBackupChecksumBytes = 8;

net::Aead backup_cipher(ByteView header, std::string_view passphrase) {
  Bytes key = net::derive_key(passphrase, {.salt = header.substr(kSaltOffset, kSaltBytes),
                                           .iterations = read_be32(header.substr(kIterationsOffset))});
  net::Aead cipher = net::Aead::make(key).value();
  net::wipe(key);
  return cipher;
}

// Every file has its own salt and therefore its own key, which encrypts exactly one message.
constexpr ByteView kBackupNonce("\0\0\0\0\0\0\0\0\0\0\0\0", net::Aead::kNonceBytes);

// The checksum adds no security. It distinguishes a corrupt file from a wrong passphrase.
Status check_backup_envelope(ByteView file, std::uint32_t iterations_max) {
  if (file.starts_with(model::kSnapshotMagic))
    return error(Code::Invalid,
                 "this is a snapshot, not a backup; use 'meshctl snapshot restore' or "
                 "'meshctl snapshot inspect'");
  if (!file.starts_with(kBackupMagic))
    return error(Code::Invalid, "this is not a backup; specify a file written by 'meshctl backup save'");
  if (file.size() < kBackupHeaderBytes + net::Aead::kTagBytes + kBackupChecksumBytes)
    return error(Code::Corrupt, "the backup is truncated ({} bytes); use another copy", file.size());
  if (const auto format = static_cast<std::uint8_t>(file[kBackupMagic.size()]); format != kBackupVersion)
    return error(Code::Unsupported,
                 "the backup has format {}, but this release reads format {}; install the "
                 "release that wrote it",
                 format, kBackupVersion);
  const std::size_t end = file.size() - kBackupChecksumBytes;
  if (xxh3_64(file.substr(0, end)) != read_be64(file.substr(end)))
    return error(Code::Corrupt, "the backup is truncated or corrupt (checksum mismatch); use another copy");
  const std::uint32_t iterations = read_be32(file.substr(kIterationsOffset));
  if (iterations == 0 || iterations > iterations_max)
    return error(Code::Unsupported, "the backup specifies {} key derivation iterations; the range is 1 to {}",
                 iterations, iterations_max);
  return {};
}

Result<Backup> parse_backup_payload(Bytes payload) {
  if (payload.size() < kManifestLengthBytes || read_be32(payload) > payload.size() - kManifestLengthBytes)
    return error(Code::Corrupt, "the backup manifest is truncated");
  const std::size_t length = read_be32(payload);
  const ByteView encoded_manifest = ByteView(payload).substr(kManifestLengthBytes, length);
  MESH_TRY(manifest, decode<BackupManifest>(encoded_manifest, {.size_max = kBackupManifestBytesMax})
                         .context("while reading the backup manifest"));
  payload.erase(0, kManifestLengthBytes + length);
  return Backup{std::move(manifest), std::move(payload)};
}

}  // namespace

Result<std::string> parse_passphrase(std::string_view contents) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  constexpr std::string_view kWhiteSpace = " \t\r\n";
  if (contents.starts_with(kByteOrderMark)) contents.remove_prefix(kByteOrderMark.size());
  contents = trimmed(contents, kWhiteSpace);
  if (contents.find_first_of(std::string_view("\0\r\n", 3)) != std::string_view::npos)
    return error(Code::Invalid, "the passphrase must be a single line of text; save the file as UTF-8");
  if (contents.size() < kPassphraseBytesMin || contents.size() > kPassphraseBytesMax)
    return error(Code::Invalid,
                 "the passphrase has {} bytes, but {} to {} are required; generate one with "
                 "'head -c 32 /dev/urandom | base64'",
                 contents.size(), kPassphraseBytesMin, kPassphraseBytesMax);
  return std::string(contents);
}

Bytes encrypt_backup(const Backup& backup, std::string_view passphrase, std::uint32_t iterations) {
  const Bytes manifest = encode(backup.manifest);
  CHECK(manifest.size() <= kBackupManifestBytesMax && backup.snapshot.size() <= model::kSnapshotBytesMax);
  Bytes payload;
  append_be32(payload, static_cast<std::uint32_t>(manifest.size()));
  payload.append(manifest).append(backup.snapshot);

  Bytes file(kBackupMagic);
  file.push_back(static_cast<char>(kBackupVersion));
  append_be32(file, iterations);
  file += net::random_bytes(kSaltBytes);
  const Bytes sealed = backup_cipher(file, passphrase).seal({kBackupNonce, file}, payload);
  net::wipe(payload);
  free_bytes(payload);
  file.reserve(file.size() + sealed.size() + kBackupChecksumBytes);
  file += sealed;
  append_be64(file, xxh3_64(file));
  return file;
}

Result<Backup> decrypt_backup(ByteView file, std::string_view passphrase, std::uint32_t iterations_max) {
  MESH_TRY_STATUS(check_backup_envelope(file, iterations_max));
  const ByteView header = file.substr(0, kBackupHeaderBytes);
  const ByteView sealed = file.substr(header.size(), file.size() - header.size() - kBackupChecksumBytes);
  Result<Bytes> payload = backup_cipher(header, passphrase).open({kBackupNonce, header}, sealed);
  if (!payload.ok())
    return error(Code::Invalid,
                 "decryption failed: the passphrase is wrong or the backup was tampered with; "
                 "check --passphrase-file");
  return parse_backup_payload(std::move(payload).value());
}

}  // namespace mesh::server
