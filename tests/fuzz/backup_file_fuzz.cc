// A backup file. Mutations rarely survive the checksum or the cipher, so the input is also tried with a valid
// checksum, and as the plaintext of a correctly encrypted file. It is also read as a file of the traffic
// history.
#include <cstddef>
#include <cstdint>

#include "base/check.h"
#include "base/hash.h"
#include "net/crypto/crypto.h"
#include "net/crypto/passphrase_key.h"
#include "server/backup/backup_restore.h"
#include "server/traffic/traffic_file.h"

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

void read_traffic(ByteView file) {
  const auto step = server::decode_traffic_file(file, server::TrafficDetail::Slices);
  if (!step.ok()) return;
  CHECK(server::decode_traffic_file(server::encode_traffic_file(*step), server::TrafficDetail::Slices).ok());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  (void)server::parse_passphrase(input);
  read_backup(input);
  read_backup(with_checksum(Bytes(input)));
  read_backup(encrypted(input));
  read_traffic(input);
  read_traffic(server::frame_traffic_file(input));
  return 0;
}
