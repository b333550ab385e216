// The protobuf messages of the SPIFFE Workload API. All their fields are length-delimited. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh {
class JsonValue;
}

namespace mesh::model {

inline constexpr std::string_view kWorkloadApiHeader = "workload.spiffe.io";
inline constexpr std::string_view kFetchX509SvidPath = "/SpiffeWorkloadAPI/FetchX509SVID";

// By the SPIFFE ID of the trust domain.
using SpiffeBundles = std::map<std::string, Bytes>;

// All in DER.
struct X509Svid {
  std::string id;
  Bytes chain;
  Bytes key;
  Bytes roots;
};

struct JwtSvidRequest {
  std::vector<std::string> audiences;
  std::string id;  // may be empty
};

struct JwtValidationRequest {
  std::string audience;
  std::string token;
};

[[nodiscard]] Bytes encode_x509_svid_response(const X509Svid& svid, const SpiffeBundles& federated);
[[nodiscard]] Bytes encode_x509_bundles_response(const SpiffeBundles& bundles);
[[nodiscard]] Bytes encode_jwt_svid_response(std::string_view id, std::string_view token);
[[nodiscard]] Bytes encode_jwt_bundles_response(const SpiffeBundles& bundles);
[[nodiscard]] Bytes encode_jwt_validation_response(std::string_view id, const JsonValue& claims);

// Errors: Corrupt, or Invalid if a mandatory field is missing.
[[nodiscard]] Result<X509Svid> decode_x509_svid_response(ByteView message);
[[nodiscard]] Result<JwtSvidRequest> decode_jwt_svid_request(ByteView message);
[[nodiscard]] Result<JwtValidationRequest> decode_jwt_validation_request(ByteView message);

}  // namespace mesh::model
