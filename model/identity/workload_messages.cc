#include "model/identity/workload_messages.h"

#include <bit>

#include "base/schema/wire.h"
#include "base/text/json.h"
#include "model/identity/jwt_svid.h"

namespace mesh::model {
namespace {

Bytes svid_field(std::uint32_t number, ByteView value) {
  Bytes out;
  WireWriter writer(out);
  writer.tag(number, WireType::Length);
  writer.bytes(value);
  return out;
}

Bytes svid_map_field(std::uint32_t number, const SpiffeBundles& entries) {
  Bytes out;
  for (const auto& [key, value] : entries)
    out += svid_field(number, svid_field(1, key) + svid_field(2, value));
  return out;
}

Bytes claims_struct(const JsonValue& object);

// A google.protobuf.Value. The JSON parser has limited the depth.
Bytes claims_value(const JsonValue& value) {
  if (const auto text = value.string()) return svid_field(3, *text);
  if (value.is_object()) return svid_field(5, claims_struct(value));
  Bytes out;
  if (value.is_list()) {
    for (const JsonValue& item : value.items()) out += svid_field(1, claims_value(item));
    return svid_field(6, out);
  }
  WireWriter writer(out);
  if (const auto number = value.real()) {
    writer.tag(2, WireType::Fixed64);
    writer.fixed64(std::bit_cast<std::uint64_t>(*number));
  } else {
    writer.tag(value.is_null() ? 1 : 4, WireType::Varint);
    writer.varint(value.boolean().value_or(false) ? 1 : 0);
  }
  return out;
}

Bytes claims_struct(const JsonValue& object) {
  SpiffeBundles fields;
  for (const auto& [name, value] : object.members()) fields[name] = claims_value(value);
  return svid_map_field(1, fields);
}

Result<std::vector<ByteView>> svid_values(ByteView message, std::uint32_t wanted) {
  std::vector<ByteView> values;
  WireReader reader(message);
  std::uint32_t number = 0;
  WireType type = WireType::Varint;
  while (reader.next(number, type)) {
    if (number == wanted && type == WireType::Length)
      values.push_back(reader.bytes());
    else
      reader.skip(type);
  }
  MESH_TRY_STATUS(reader.status());
  return values;
}

Result<Bytes> required_svid_value(ByteView message, std::uint32_t number, std::string_view name) {
  MESH_TRY(values, svid_values(message, number));
  if (values.empty() || values.back().empty()) return error(Code::Invalid, "the field {} is required", name);
  return Bytes(values.back());
}

}  // namespace

Bytes encode_x509_svid_response(const X509Svid& svid, const SpiffeBundles& federated) {
  const Bytes fields = svid_field(1, svid.id) + svid_field(2, svid.chain) + svid_field(3, svid.key) +
                       svid_field(4, svid.roots);
  return svid_field(1, fields) + svid_map_field(3, federated);
}

Bytes encode_x509_bundles_response(const SpiffeBundles& bundles) { return svid_map_field(2, bundles); }

Bytes encode_jwt_svid_response(std::string_view id, std::string_view token) {
  return svid_field(1, svid_field(1, id) + svid_field(2, token));
}

Bytes encode_jwt_bundles_response(const SpiffeBundles& bundles) { return svid_map_field(1, bundles); }

Bytes encode_jwt_validation_response(std::string_view id, const JsonValue& claims) {
  return svid_field(1, id) + svid_field(2, claims_struct(claims));
}

Result<X509Svid> decode_x509_svid_response(ByteView message) {
  MESH_TRY(svid, required_svid_value(message, 1, "svids"));
  MESH_TRY(id, required_svid_value(svid, 1, "spiffe_id"));
  MESH_TRY(chain, required_svid_value(svid, 2, "x509_svid"));
  MESH_TRY(key, required_svid_value(svid, 3, "x509_svid_key"));
  MESH_TRY(roots, required_svid_value(svid, 4, "bundle"));
  return X509Svid{std::move(id), std::move(chain), std::move(key), std::move(roots)};
}

Result<JwtSvidRequest> decode_jwt_svid_request(ByteView message) {
  MESH_TRY(audiences, svid_values(message, 1));
  MESH_TRY(ids, svid_values(message, 2));
  JwtSvidRequest request;
  for (const ByteView audience : audiences)
    if (request.audiences.size() <= kJwtSvidAudiencesMax) request.audiences.emplace_back(audience);
  MESH_TRY_STATUS(check_jwt_audiences(request.audiences));
  if (!ids.empty()) request.id = ids.back();
  return request;
}

Result<JwtValidationRequest> decode_jwt_validation_request(ByteView message) {
  MESH_TRY(audience, required_svid_value(message, 1, "audience"));
  MESH_TRY(token, required_svid_value(message, 2, "svid"));
  return JwtValidationRequest{std::move(audience), std::move(token)};
}

}  // namespace mesh::model
