#include "net/crypto/gcm.h"

#include "base/check.h"
#include "net/crypto/gcm_codes.h"

namespace mesh::net {

void GcmKey::seal_with_trailer(const Context& context, ByteView in, char trailer, char* out) const {
  constexpr std::size_t kBlockBytes = 64;
  constexpr std::size_t kShortBytes = 2048;  // copying less than this is cheaper than a second call to the cipher
  const bool in_place = in.data() == out;
  const std::size_t head = in_place || in.size() < kShortBytes ? 0 : in.size() - in.size() % kBlockBytes;
  if (!in_place) in.copy(out + head, in.size() - head, head);
  out[in.size()] = trailer;
  const std::size_t size = in.size() + 1;
  if (head == 0) return seal(context, {out, size}, out, out + size);
  seal_parts(context, in.substr(0, head), size, out);
}

std::unique_ptr<const GcmKey> make_gcm_key(ByteView key, GcmCode code) {
  CHECK(key.size() == 16 || key.size() == 32);
  if (code == GcmCode::Nettle) return make_gcm_nettle(key);
  auto fast = make_gcm_ipsec_mb(key);
  if (fast != nullptr || code == GcmCode::IpsecMb) return fast;
  return make_gcm_nettle(key);
}

}  // namespace mesh::net
