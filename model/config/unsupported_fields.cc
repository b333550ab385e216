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

// Fields of otherwise lenient types that must not be lost to a typo.
constexpr std::string_view kRestrictingFields[] = {"Exposure",
                                                   "Process",
                                                   "TLS",
                                                   "Socket",
                                                   "Datacenter",
                                                   "DestinationPeer",
                                                   "DestinationNamespace",
                                                   "DestinationPartition",
                                                   "LocalBindSocketMode"};

constexpr std::string_view kSecurityTypes[] = {
    "AclLink",       "AclNodeIdentity", "AclObject",   "AclServiceIdentity", "AclTemplatedPolicy",
    "AclVariables",  "AuthMethod",      "BindingRule", "CaRequest",          "GrantBody",
    "HeaderMatch",   "HttpMatch",       "Ingress",     "IngressTls",         "Intention",
    "JoinTokenBody", "JwtAccepted",     "JwtClaim",    "JwtLogin",           "JwtRequirement",
    "Permission",    "ProcessMatch",    "ServiceTls",  "UpstreamSocket"};

// Fields that Consul has in those types and that restrict nothing. Clients write back what they have read.
constexpr std::string_view kHarmlessFields[] = {"AgentACLDefaultPolicy",
                                                "AgentACLDownPolicy",
                                                "DefaultAddr",
                                                "DefaultPort",
                                                "ExpandedPolicies",
                                                "ExpandedRoles",
                                                "ExpirationLeeway",
                                                "Hash",
                                                "Legacy",
                                                "NotBeforeLeeway",
                                                "ResolvedByAgent",
                                                "TemplateID",
                                                "TokenNameFormat",
                                                "VerboseOIDCLogging"};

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
  const bool misspelled = meant && row_named(table, *meant) != nullptr;
  if (!misspelled && (!lists_field(kSecurityTypes, table.name) || lists_field(kHarmlessFields, field.name)))
    return {};
  const std::string hint = unknown_name_hint(table, field.name, false);
  return "unknown field in a security setting; " + (hint.empty() ? "correct or remove it" : hint);
}

bool is_inert_entry_field(const MessageTable& table, std::string_view name, std::string_view text) {
  if (table.name == "ProxyConfig" && name.starts_with("envoy_")) return !lists_field(kEnvoyOverrides, name);
  if (table.name == "ProxyConfig" && name == "bind_address") return text == "0.0.0.0";
  if (table.name == "UpstreamSettings" && same_spelling(name, "Protocol")) return true;
  if (table.name == "ConfigEntry" && same_spelling(name, "Peering")) return true;  // always through gateways
  if (table.name == "ConfigEntry" && same_spelling(name, "Status")) return true;  // of a gateway or route
  if (table.name == "ServiceFailover" && same_spelling(name, "Policy")) return true;  // order by locality
  if (same_spelling(name, "Mode")) return text == "direct" || text == "transparent";
  if (same_spelling(name, "MutualTLSMode")) return text == "strict";
  return lists_field(kInertEntryFields, name);
}

}  // namespace mesh::model
