// The settings of the `mesh` configuration entry, which apply to every service. Plain values; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

struct ConfigEntry;
class Faults;

inline constexpr std::string_view kMeshEntryName = "mesh";

#define MESH_TRANSPARENT_PROXY_FIELDS(F)                                                                    \
  F(1, bool, mesh_destinations_only, "MeshDestinationsOnly", "captured applications cannot leave the mesh", \
    kOmitEmpty | kConsulSecurity, kWithLevel3)                                                              \
  F(2, std::optional<bool>, dialed_directly, "DialedDirectly", "service-defaults and proxy-defaults only",  \
    kOmitEmpty, kOptionalSince4, only_in(ConfigKind::ServiceDefaults, ConfigKind::ProxyDefaults))
struct TransparentProxy {
  MESH_VERSIONED_MESSAGE(TransparentProxy, MESH_TRANSPARENT_PROXY_FIELDS)
};

#define MESH_ENTRY_TLS_VERSION_VALUES(E) \
  E(0, Auto, "TLS_AUTO") E(1, V10, "TLSv1_0") E(2, V11, "TLSv1_1") E(3, V12, "TLSv1_2") E(4, V13, "TLSv1_3")
MESH_ENUM(EntryTlsVersion, std::uint8_t, MESH_ENTRY_TLS_VERSION_VALUES)

#define MESH_DIRECTIONAL_TLS_FIELDS(F)                                                               \
  F(1, EntryTlsVersion, min_version, "TLSMinVersion", "", kOmitEmpty | kConsulSecurity, kWithLevel3) \
  F(2, EntryTlsVersion, max_version, "TLSMaxVersion", "", kOmitEmpty, kWithLevel3)                   \
  F(3, ListOf<std::string>, cipher_suites, "CipherSuites", "allowed with TLS 1.2",                   \
    kOmitEmpty | kConsulSecurity, kWithLevel3)
struct DirectionalTls {
  MESH_VERSIONED_MESSAGE(DirectionalTls, MESH_DIRECTIONAL_TLS_FIELDS)
};

#define MESH_ESCAPED_SLASHES_VALUES(E)             \
  E(0, Default, "IMPLEMENTATION_SPECIFIC_DEFAULT") \
  E(1, Keep, "KEEP_UNCHANGED")                     \
  E(2, Reject, "REJECT_REQUEST")                   \
  E(3, Redirect, "UNESCAPE_AND_REDIRECT")          \
  E(4, Forward, "UNESCAPE_AND_FORWARD")
MESH_ENUM(EscapedSlashes, std::uint8_t, MESH_ESCAPED_SLASHES_VALUES)

#define MESH_UNDERSCORE_HEADERS_VALUES(E) \
  E(0, Allow, "ALLOW") E(1, Reject, "REJECT_REQUEST") E(2, Drop, "DROP_HEADER")
MESH_ENUM(UnderscoreHeaders, std::uint8_t, MESH_UNDERSCORE_HEADERS_VALUES)

#define MESH_REQUEST_NORMALIZATION_FIELDS(F)                                                     \
  F(1, bool, keep_dot_segments, "InsecureDisablePathNormalization", "", kOmitEmpty, kWithLevel3) \
  F(2, bool, merge_slashes, "MergeSlashes", "", kOmitEmpty | kConsulSecurity, kWithLevel3)       \
  F(3, EscapedSlashes, escaped_slashes, "PathWithEscapedSlashesAction", "for %2F and %5C",       \
    kOmitEmpty | kConsulSecurity, kWithLevel3)                                                   \
  F(4, UnderscoreHeaders, underscore_headers, "HeadersWithUnderscoresAction", "",                \
    kOmitEmpty | kConsulSecurity, kWithLevel3)
struct RequestNormalization {
  MESH_VERSIONED_MESSAGE(RequestNormalization, MESH_REQUEST_NORMALIZATION_FIELDS)
};

#define MESH_INCOMING_HTTP_FIELDS(F)                                                                  \
  F(1, RequestNormalization, normalization, "RequestNormalization", "", kOmitEmpty | kConsulSecurity, \
    kWithLevel3)
struct IncomingHttp {
  MESH_VERSIONED_MESSAGE(IncomingHttp, MESH_INCOMING_HTTP_FIELDS)
};

#define MESH_MESH_HTTP_FIELDS(F)                                                                            \
  F(1, bool, sanitize_client_cert, "SanitizeXForwardedClientCert", "overrides client_cert_header",          \
    kConsulSecurity, kWithLevel3)                                                                           \
  F(2, IncomingHttp, incoming, "Incoming", "applied on the destination host", kOmitEmpty | kConsulSecurity, \
    kWithLevel3)
struct MeshHttp {
  MESH_VERSIONED_MESSAGE(MeshHttp, MESH_MESH_HTTP_FIELDS)
};

void mesh_entry_faults(const ConfigEntry& entry, Faults& faults);
void misplaced_mesh_tls_faults(const ConfigEntry& entry, Faults& faults);  // in an entry of another kind

// Decodes %2F and %5C. Both become slashes, because some servers treat a backslash as a separator.
[[nodiscard]] std::string unescape_slashes(std::string_view path);
// Resolves dot segments and merges slashes, as configured. REQUIRES a leading slash.
[[nodiscard]] std::string normalize_segments(std::string_view path, const RequestNormalization& settings);

}  // namespace mesh::model
