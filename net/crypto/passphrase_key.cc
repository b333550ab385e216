#include "net/crypto/passphrase_key.h"

#include <nettle/pbkdf2.h>

#include "base/check.h"
#include "net/crypto/crypto.h"

namespace mesh::net {

Bytes derive_key(ByteView passphrase, const KeyDerivation& parameters) {
  CHECK(parameters.iterations > 0);
  Bytes key(kSha256Bytes, '\0');
  pbkdf2_hmac_sha256(passphrase.size(), reinterpret_cast<const std::uint8_t*>(passphrase.data()),
                     parameters.iterations, parameters.salt.size(),
                     reinterpret_cast<const std::uint8_t*>(parameters.salt.data()), key.size(),
                     reinterpret_cast<std::uint8_t*>(key.data()));
  return key;
}

}  // namespace mesh::net
