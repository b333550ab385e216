// A token, or a key set if it begins with a brace. Nothing is good but what the holders of the keys have signed, and a key set that is good
// gives keys that can be asked.
#include <algorithm>
#include <cstdint>

#include "agent/proxy/auth/tokens.h"
#include "base/check.h"
#include "tests/unit/agent/proxy/auth/token_samples.h"

using namespace mesh;
using namespace mesh::proxy;

namespace {

const TokenProvider& provider() {
  static const auto known = make_token_provider(std::make_shared<const model::ConfigEntry>(), tokens::key_set());
  return **known;
}

void read_keys(std::string_view text) {
  const auto made = make_token_provider(std::make_shared<const model::ConfigEntry>(), text);
  if (!made.ok()) return;
  for (const tokens::Sample& one : tokens::kSamples) (void)verify_token(**made, one.token);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (text.starts_with('{')) {
    read_keys(text);
    return 0;
  }
  const auto token = parse_jwt(text);
  if (token.ok()) {
    CHECK(std::string(token->signed_part) + "." + base64url_encode(token->signature) == text);
    if (const auto times = times_of(token->claims, seconds(30)); times.ok()) (void)check_times(*times, WallTime(seconds(1'000)));
  }
  const bool known = std::any_of(std::begin(tokens::kSamples), std::end(tokens::kSamples), [text](const tokens::Sample& one) { return one.token == text; });
  CHECK(verify_token(provider(), text).ok() == known);
  return 0;
}
