#include "model/config/unsupported_fields.h"

#include <algorithm>
#include <span>

#include "base/near_miss.h"
#include "base/schema/message_tree.h"

namespace mesh::model {
namespace {

constexpr std::string_view kNamespaceFields[] = {
    "Namespace",          "NS", "SourceNS", "SourceNamespace", "DestinationNS", "DestinationNamespace",
    "AuthMethodNamespace"};
constexpr std::string_view kPartitionFields[] = {"Partition", "SourcePartition", "DestinationPartition"};
constexpr std::string_view kPeerFields[] = {
    "Peer", "PeerName", "SourcePeer", "DestinationPeer", "SamenessGroup", "SourceSamenessGroup"};

// Fields of otherwise lenient types that must not be lost to a typo, besides those with a security flag.
constexpr std::string_view kRestrictingFields[] = {"Datacenter", "DestinationPeer", "DestinationNamespace",
                                                   "DestinationPartition"};

constexpr std::string_view kSecurityTypes[] = {
    "AclLink",       "AclNodeIdentity", "AclObject",   "AclServiceIdentity", "AclTemplatedPolicy",
    "AclVariables",  "AuthMethod",      "BindingRule", "CaRequest",          "GrantBody",
    "HeaderMatch",   "HttpMatch",       "Ingress",     "IngressTls",         "Intention",
    "JoinTokenBody", "JwtAccepted",     "JwtClaim",    "JwtLogin",           "JwtRequirement",
    "Permission",    "ProcessMatch",    "ServiceTls",  "UpstreamSocket"};

// Fields that Consul has in those types and that restrict nothing. Clients write back what they have read.
constexpr std::string_view kHarmlessFields[] = {
    "AgentACLDefaultPolicy", "AgentACLDownPolicy", "DefaultAddr", "DefaultPort",     "ExpandedPolicies",
    "ExpandedRoles",         "ExpirationLeeway",   "Hash",        "Legacy",          "NotBeforeLeeway",
    "OIDCClientUsePKCE",     "ResolvedByAgent",    "TemplateID",  "TokenNameFormat", "VerboseOIDCLogging"};

constexpr std::string_view kInertEntryFields[] = {"AccessLogs",
                                                  "BalanceInboundConnections",
                                                  "BalanceOutboundConnections",
                                                  "ConnectTimeoutMs",
                                                  "Expose",
                                                  "FailoverPolicy",
                                                  "HandshakeTimeoutMs",
                                                  "Hash",
                                                  "LeastRequestConfig",
                                                  "LocalIdleTimeoutMs",
                                                  "MeshGateway",
                                                  "OutboundListenerPort",
                                                  "PrioritizeByLocality",
                                                  "RingHashConfig",
                                                  "TransparentProxy",
                                                  "XDSFetchTimeoutMs"};

// These replace a listener or cluster, and can contain any filter or destination.
constexpr std::string_view kEnvoyOverrides[] = {"envoy_bootstrap_json_tpl", "envoy_cluster_json",
                                                "envoy_listener_json", "envoy_local_cluster_json",
                                                "envoy_public_listener_json"};

// Consul's fields that are rejected, because ignoring them would lose a route or a restriction.
struct RejectedField {
  std::string_view message;  // empty: any
  std::string_view name;
  std::string_view remedy;
};
constexpr std::string_view kUseHostCertificates =
    "list the certificate files on the gateway's host, under `certificates:` in `ingress:`";
constexpr std::string_view kUseIntentionTokens =
    "require the token with JWT in the service-intentions of the gateway's backends";
constexpr std::string_view kUseTrustedCa = "set TrustedCA to a Filename, InlineString or InlineBytes";
constexpr std::string_view kUseHttpAuthorizer =
    "only builtin/ext-authz with an HttpService is available; see docs/request-authorization.md for its "
    "fields";
constexpr RejectedField kRejectedFields[] = {
    {"ConfigEntry", "ExternalSNI",
     "link the service to a terminating-gateway entry, and set its SNI and CAFile there"},
    {"ConfigEntry", "Destination",
     "register the address through /v1/catalog/register, and link the service to a terminating-gateway "
     "entry"},
    {"", "MutualTLSMode",
     "the only valid value is strict; `exposure: open` in the service definition, which is the default, "
     "admits "
     "callers outside the mesh"},
    {"", "Mode", "the valid values are direct and transparent"},
    {"ProxyConfig", "bind_address", "set `bind` in the configuration of each host"},
    {"GatewayTls", "SDS", kUseHostCertificates},
    {"IngressService", "TLS", kUseHostCertificates},
    {"GatewayListener", "Default", kUseIntentionTokens},
    {"GatewayListener", "Override", kUseIntentionTokens},
    {"GatewayFilters", "JWT", kUseIntentionTokens},
    {"JwksTls", "CaCertificateProviderInstance", kUseTrustedCa},
    {"JwksTrustedCa", "EnvironmentVariable", kUseTrustedCa},
    {"HeaderNameMatch", "SafeRegex", "use Exact, Prefix, Suffix or Contains"},
    {"AuthorizationResponse", "AllowedClientHeadersOnSuccess", kUseHttpAuthorizer},
    {"AuthorizationResponse", "DynamicMetadataFromHeaders", kUseHttpAuthorizer}};

bool lists_field(std::span<const std::string_view> names, std::string_view name) {
  return std::any_of(names.begin(), names.end(),
                     [name](std::string_view one) { return same_spelling(one, name); });
}

std::string tenancy_error(const UnknownField& field) {
  if (lists_field(kPeerFields, field.name))
    return "a peer or sameness group is not valid here; remove this field only if you mean the local service";
  if (field.text == "default" || (field.text == "*" && lists_field(kNamespaceFields, field.name))) return {};
  return "namespaces and admin partitions are not supported; the only valid value is \"default\"";
}

}  // namespace

std::string unsafe_to_ignore(const MessageTable& table, const UnknownField& field) {
  if (table.name == "SidecarConfig") return {};  // free-form in Consul
  if (lists_field(kNamespaceFields, field.name) || lists_field(kPartitionFields, field.name) ||
      lists_field(kPeerFields, field.name))
    return tenancy_error(field);
  if (same_spelling(field.name, "SourceType"))
    return field.text == "consul" ? "" : "the only valid value is \"consul\"";
  if (same_spelling(field.name, "EnvoyExtensions"))
    return "extensions in a service definition are not enforced; configure builtin/ext-authz in "
           "service-defaults";
  std::string compact(field.name);
  std::erase(compact, '_');
  const auto meant = near_miss(compact, kRestrictingFields);
  const bool misspelled = (meant && row_named(table, *meant) != nullptr) ||
                          resembles_field(table, field.name, kSecurity | kConsulSecurity);
  if (!misspelled && (!lists_field(kSecurityTypes, table.name) || lists_field(kHarmlessFields, field.name)))
    return {};
  const std::string hint = unknown_name_hint(table, field.name, false);
  return "unknown field in a security setting; " + (hint.empty() ? "correct or remove it" : hint);
}

bool is_envoy_override(std::string_view name) { return lists_field(kEnvoyOverrides, name); }

bool is_inert_entry_field(const MessageTable& table, std::string_view name, std::string_view text) {
  if (table.name == "ProxyConfig")  // free-form in Consul
    return same_spelling(name, "bind_address") ? text == "0.0.0.0" : !lists_field(kEnvoyOverrides, name);
  if (table.name == "EnvoyExtension" &&
      (same_spelling(name, "ConsulVersion") || same_spelling(name, "EnvoyVersion")))
    return true;  // the extension always applies
  if (table.name == "ExtAuthz" && same_spelling(name, "StatPrefix")) return true;
  if (table.name == "UpstreamSettings" && same_spelling(name, "Protocol")) return true;
  if (table.name == "ConfigEntry" && same_spelling(name, "Peering")) return true;  // always through gateways
  if (table.name == "ConfigEntry" && same_spelling(name, "Status")) return true;   // of a gateway or route
  if (table.name == "ServiceFailover" && same_spelling(name, "Policy")) return true;  // order by locality
  if (same_spelling(name, "Mode")) return text == "direct" || text == "transparent";
  if (same_spelling(name, "MutualTLSMode")) return text == "strict";
  return lists_field(kInertEntryFields, name);
}

std::string_view entry_field_replacement(const MessageTable& table, std::string_view name) {
  if (lists_field(kNamespaceFields, name) || lists_field(kPartitionFields, name))
    return "namespaces and admin partitions do not exist; use \"default\", or a peer for another cluster";
  if (lists_field(kEnvoyOverrides, name))
    return "the proxy is not Envoy; use service-router, service-resolver and service-defaults entries";
  for (const RejectedField& field : kRejectedFields)
    if ((field.message.empty() || field.message == table.name) && same_spelling(field.name, name))
      return field.remedy;
  // Consul does not declare the arguments of extensions.
  const bool is_argument = table.name == "ExtAuthzArguments" || table.name == "ExtAuthz";
  return is_argument && unknown_name_hint(table, name, false).empty() ? kUseHttpAuthorizer
                                                                      : std::string_view();
}

}  // namespace mesh::model
