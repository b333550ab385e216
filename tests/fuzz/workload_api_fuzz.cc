// What a Workload API client sends, and the response that meshctl reads.
#include <cstdint>

#include "agent/library/unix_peer.h"
#include "base/check.h"
#include "model/identity/jwt_svid.h"
#include "model/identity/workload_messages.h"
#include "net/tls/key_export.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  if (const auto request = model::decode_jwt_svid_request(input); request.ok())
    CHECK(!request->audiences.empty() && request->audiences.size() <= model::kJwtSvidAudiencesMax);
  if (const auto request = model::decode_jwt_validation_request(input); request.ok())
    CHECK(!request->audience.empty() && !request->token.empty());
  if (const auto svid = model::decode_x509_svid_response(input); svid.ok()) {
    const auto again = model::decode_x509_svid_response(model::encode_x509_svid_response(*svid, {}));
    CHECK(again.ok() && again->key == svid->key && again->chain == svid->chain);
    (void)net::der_to_pem("CERTIFICATE", svid->chain);
  }
  Bytes connection(input);
  const bool removed = agent::remove_settings_ack(connection);
  CHECK(connection.size() + (removed ? 9 : 0) == size);
  return 0;
}
