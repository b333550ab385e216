// ChaCha20-Poly1305 (RFC 8439) from nettle, for TLS peers outside the mesh.
#include <nettle/chacha-poly1305.h>
#include <nettle/memops.h>

#include <array>
#include <cstring>

#include "base/check.h"
#include "net/crypto/gcm.h"

namespace mesh::net {
namespace {

class ChaCha20Key final : public GcmKey {
 public:
  explicit ChaCha20Key(ByteView key) { chacha_poly1305_set_key(&keyed_, octets(key)); }
  ~ChaCha20Key() override { explicit_bzero(&keyed_, sizeof keyed_); }

  void seal(const Context& context, ByteView in, char* out, char* tag) const override {
    chacha_poly1305_ctx state = begin(context);
    chacha_poly1305_encrypt(&state, in.size(), reinterpret_cast<std::uint8_t*>(out), octets(in));
    finish(state, reinterpret_cast<std::uint8_t*>(tag));
  }

  bool open(const Context& context, ByteView in, ByteView tag, char* out) const override {
    chacha_poly1305_ctx state = begin(context);
    chacha_poly1305_decrypt(&state, in.size(), reinterpret_cast<std::uint8_t*>(out), octets(in));
    std::array<std::uint8_t, kGcmTagBytes> expected{};
    finish(state, expected.data());
    if (tag.size() == expected.size() && memeql_sec(tag.data(), expected.data(), expected.size()) != 0)
      return true;
    explicit_bzero(out, in.size());
    return false;
  }

 private:
  static const std::uint8_t* octets(ByteView view) {
    return reinterpret_cast<const std::uint8_t*>(view.data());
  }

  void seal_parts(const Context& context, ByteView head, std::size_t size, char* out) const override {
    auto* to = reinterpret_cast<std::uint8_t*>(out);
    chacha_poly1305_ctx state = begin(context);
    chacha_poly1305_encrypt(&state, head.size(), to, octets(head));
    chacha_poly1305_encrypt(&state, size - head.size(), to + head.size(), to + head.size());
    finish(state, to + size);
  }

  [[nodiscard]] chacha_poly1305_ctx begin(const Context& context) const {
    chacha_poly1305_ctx state = keyed_;
    chacha_poly1305_set_nonce(&state, octets(context.nonce));
    chacha_poly1305_update(&state, context.additional.size(), octets(context.additional));
    return state;
  }

  static void finish(chacha_poly1305_ctx& state, std::uint8_t* tag) {
    chacha_poly1305_digest(&state, kGcmTagBytes, tag);
    explicit_bzero(&state, sizeof state);
  }

  chacha_poly1305_ctx keyed_{};
};

}  // namespace

std::unique_ptr<const GcmKey> make_chacha20_key(ByteView key) {
  CHECK(key.size() == CHACHA_POLY1305_KEY_SIZE);
  return std::make_unique<const ChaCha20Key>(key);
}

}  // namespace mesh::net
