// A backup file. Mutations rarely survive the checksum or the cipher, so the input is also tried with a valid
// checksum, and as the plaintext of a correctly encrypted file.
#include <cstddef>
#include <cstdint>

#include "base/check.h"
#include "base/hash.h"
#include "net/crypto/crypto.h"
#include "net/crypto/passphrase_key.h"
#include "server/backup/backup_restore.h"

using namespace mesh;

namespace {

constexpr std::string_view kPassphrase = "correct horse battery";
constexpr std::uint32_t kIterationsMax = 4;

Bytes with_checksum(Bytes file) {
  append_be64(file, xxh3_64(file));
  return file;
}

Bytes encrypted(ByteView payload) {
  const Bytes salt(16, 's');
  const Bytes nonce(net::Aead::kNonceBytes, '\0');
  Bytes header = "MESHBKUP\x01";
  append_be32(header, 1);
  header += salt;
  const net::Aead cipher = net::Aead::make(net::derive_key(kPassphrase, {salt, 1})).value();
  return with_checksum(header + cipher.seal({nonce, header}, payload));
}

void read_backup(ByteView file) {
  const auto backup = server::decrypt_backup(file, kPassphrase, kIterationsMax);
  if (!backup.ok()) return;
  (void)server::open_backup(*backup);
  const auto again = server::decrypt_backup(server::encrypt_backup(*backup, kPassphrase, 1), kPassphrase);
  CHECK(again.ok() && again->manifest == backup->manifest && again->snapshot == backup->snapshot);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  (void)server::parse_passphrase(input);
  read_backup(input);
  read_backup(with_checksum(Bytes(input)));
  read_backup(encrypted(input));
  return 0;
}
