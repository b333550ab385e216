// KeySet: the public keys of somebody who signs JSON Web Tokens (base/text/jwt.h), and whether one of them has signed a token.
// Immutable; any thread. What a check costs: signature.h.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/text/jwt.h"
#include "net/crypto/signature.h"

namespace mesh::net {

inline constexpr std::size_t kTokenKeysTriedMax = 4;  // for a token that names none

class KeySet {
 public:
  // Keys that are of no use are left out, and told in `faults`. Invalid: it is no key set.
  [[nodiscard]] static Result<KeySet> from_jwks(std::string_view text, std::vector<std::string>& faults);
  // A public key each: RSA, P-256 or P-384. Invalid names the one that is none.
  [[nodiscard]] static Result<KeySet> from_pems(std::span<const std::string> pems);

  // Unauthenticated, with the reason.
  [[nodiscard]] Status check_signature(const JsonWebToken& token) const;
  [[nodiscard]] std::size_t size() const { return keys_.size(); }

 private:
  struct Key {
    JsonWebKey what;
    std::shared_ptr<const PublicKey> key;
  };

  [[nodiscard]] Status add(JsonWebKey what);

  std::vector<Key> keys_;
};

}  // namespace mesh::net
