#include "model/routing/mesh_entry.h"

#include <algorithm>

#include "base/ascii.h"
#include "model/faults.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(TransparentProxy, MESH_TRANSPARENT_PROXY_FIELDS)
MESH_ENUM_TABLE(EntryTlsVersion, MESH_ENTRY_TLS_VERSION_VALUES)
MESH_MESSAGE_TABLE(DirectionalTls, MESH_DIRECTIONAL_TLS_FIELDS)
MESH_ENUM_TABLE(EscapedSlashes, MESH_ESCAPED_SLASHES_VALUES)
MESH_ENUM_TABLE(UnderscoreHeaders, MESH_UNDERSCORE_HEADERS_VALUES)
MESH_MESSAGE_TABLE(RequestNormalization, MESH_REQUEST_NORMALIZATION_FIELDS)
MESH_MESSAGE_TABLE(IncomingHttp, MESH_INCOMING_HTTP_FIELDS)
MESH_MESSAGE_TABLE(MeshHttp, MESH_MESH_HTTP_FIELDS)

namespace {

constexpr std::string_view kMeshCipherSuite = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";

void directional_tls_faults(std::string_view field, const DirectionalTls& tls, Faults& faults) {
  if (tls.max_version != EntryTlsVersion::Auto && tls.max_version != EntryTlsVersion::V13)
    faults.add("{}.TLSMaxVersion {} is not supported; agents always use the newest version they share", field,
               enum_text(tls.max_version));
  const auto& suites = tls.cipher_suites;
  if (!suites.empty() && std::find(suites.begin(), suites.end(), kMeshCipherSuite) == suites.end())
    faults.add("{}.CipherSuites must include {}, which agents use with TLS 1.2", field, kMeshCipherSuite);
}

// Returns 1 for "." and 2 for "..", in any encoding, and 0 for a segment with other characters.
std::size_t count_dots(std::string_view segment) {
  std::size_t dots = 0;
  for (; !segment.empty(); ++dots) {
    const bool encoded = same_text(segment.substr(0, 3), "%2e");
    if (!encoded && segment.front() != '.') return 0;
    segment.remove_prefix(encoded ? 3 : 1);
  }
  return dots;
}

}  // namespace

void misplaced_mesh_tls_faults(const ConfigEntry& entry, Faults& faults) {
  const auto is_directional = [](const GatewayTls& tls) {
    return tls.incoming != DirectionalTls{} || tls.outgoing != DirectionalTls{};
  };
  if (is_directional(entry.tls) ||
      std::ranges::any_of(entry.listeners, is_directional, &GatewayListener::tls))
    faults.add("TLS.Incoming and TLS.Outgoing are valid only in the mesh entry");
}

void mesh_entry_faults(const ConfigEntry& entry, Faults& faults) {
  if (!entry.name.empty() && entry.name != kMeshEntryName)
    faults.add("Name of the mesh entry must be {} or omitted", kMeshEntryName);
  if (entry.tls != GatewayTls{.incoming = entry.tls.incoming, .outgoing = entry.tls.outgoing})
    faults.add("TLS of the mesh entry accepts only Incoming and Outgoing");
  directional_tls_faults("TLS.Incoming", entry.tls.incoming, faults);
  directional_tls_faults("TLS.Outgoing", entry.tls.outgoing, faults);
}

std::string unescape_slashes(std::string_view path) {
  std::string out;
  while (!path.empty()) {
    const bool escaped = same_text(path.substr(0, 3), "%2f") || same_text(path.substr(0, 3), "%5c");
    out += escaped ? '/' : path.front();
    path.remove_prefix(escaped ? 3 : 1);
  }
  return out;
}

std::string normalize_segments(std::string_view path, const RequestNormalization& settings) {
  std::string out;
  while (!path.empty()) {
    path.remove_prefix(1);
    const std::string_view segment = path.substr(0, path.find('/'));
    path.remove_prefix(segment.size());
    const std::size_t dots = settings.keep_dot_segments ? 0 : count_dots(segment);
    if (dots == 2 && !out.empty()) out.resize(out.rfind('/'));
    const bool dropped = dots == 1 || dots == 2 || (segment.empty() && settings.merge_slashes);
    if (!dropped || path.empty()) out += '/';
    if (!dropped) out += segment;
  }
  return out;
}

}  // namespace mesh::model
