#include "model/identity/ca_config.h"

#include "base/text/json.h"
#include "base/text/time_text.h"

namespace mesh::model {

Status check_leaf_ttl(Duration ttl) {
  if (ttl >= kLeafTtlMin && ttl <= kLeafTtlMax) return {};
  return error(Code::Invalid, "Config.LeafCertTTL: {} is out of range; it must be from 1h to 168h",
               format_duration(ttl));
}

Status check_ca_config(std::string_view json) {
  if (json.empty()) return {};
  MESH_TRY(config, parse_json(json, {.size_max = kCaConfigBytesMax}).context("while reading Config"));
  return config.is_object() ? Status() : error(Code::Invalid, "Config must be an object");
}

bool exceeds_leaf_ttl(WallTime not_before, WallTime not_after, Duration ttl) {
  return ttl != Duration{} && not_after - not_before > kLeafBackdating + ttl + seconds(1);
}

}  // namespace mesh::model
