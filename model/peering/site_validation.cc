#include "model/peering/site_validation.h"

#include <algorithm>
#include <charconv>

#include "base/ascii.h"
#include "base/uuid.h"
#include "model/identity/revocation.h"
#include "model/names.h"
#include "model/peering/commands.h"
#include "model/service/service.h"

namespace mesh::model {

namespace {

bool is_lower_case_uuid(std::string_view text) { return Uuid::parse(text).ok() && fold_name(text) == text; }

bool is_canonical_serial(std::string_view text) {
  const auto serial = parse_serial(text);
  return serial.ok() && *serial == text;
}

bool is_peer_root_text(std::string_view text) {
  return text.size() <= kPeerRootBytesMax &&
         std::ranges::all_of(text, [](char c) { return c == '\n' || is_printable(c); });
}

bool is_network_text(std::string_view text) {
  return text_fault(text, kServiceNameMax).empty() && is_network(std::string(text));
}

Status validate_peer_list(std::string_view field, const ListOf<std::string>& list, std::size_t size_max,
                          bool (&valid)(std::string_view), std::string_view expected) {
  if (list.size() > size_max) return error(Code::Invalid, "{} has more than {} entries", field, size_max);
  const auto invalid = std::ranges::find_if_not(list, valid);
  if (invalid == list.end()) return {};
  return error(Code::Invalid, "{}: \"{}\" is not {}", field, printable_peer_text(*invalid), expected);
}

Status validate_peer_addresses(std::string_view field, const ListOf<std::string>& list) {
  return validate_peer_list(field, list, kPeerAddressesMax, is_peer_address, "HOST:PORT");
}

}  // namespace

bool is_peer_address(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return false;
  const std::string_view digits = text.substr(colon + 1);
  std::uint16_t port = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (port == 0 || std::to_string(port) != digits) return false;
  const std::string_view host = text.substr(0, colon);
  if (!host.starts_with('[') || !host.ends_with(']')) return is_dns_name(host);
  const std::string ip(host.substr(1, host.size() - 2));
  return ip.find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos && is_network(ip);
}

Status validate_peer_site(const PeerSite& site) {
  if (!is_lower_case_uuid(site.cluster_id)) return error(Code::Invalid, "the cluster ID is not a UUID");
  if (!site.trust_domain.starts_with(site.cluster_id + ".") ||
      fold_name(site.trust_domain) != site.trust_domain)
    return error(Code::Invalid, "the trust domain does not belong to cluster {}", site.cluster_id);
  if (!is_dns_label(site.datacenter) ||
      !is_dns_name(fmt::format("server.{}.{}", site.datacenter, site.trust_domain)))
    return error(Code::Invalid, "the datacenter and trust domain do not form a DNS name");
  if (site.roots.empty()) return error(Code::Invalid, "there is no root certificate");
  MESH_TRY_STATUS(validate_peer_list("Roots", site.roots, kPeerRootsMax, is_peer_root_text, "a certificate"));
  if (site.root_expiries.size() > site.roots.size())
    return error(Code::Invalid, "there are more expiry times than roots");
  for (const auto& [key_id, expiry] : site.root_expiries)
    if (!text_fault(key_id, kServiceNameMax).empty() || expiry < WallTime() ||
        expiry > WallTime(hours(250 * 365 * 24)))
      return error(Code::Invalid, "invalid expiry time of a root");
  MESH_TRY_STATUS(validate_peer_addresses("Gateways", site.gateways));
  MESH_TRY_STATUS(
      validate_peer_list("RemovedNodes", site.removed_nodes, kPeerRemovalsMax, is_lower_case_uuid, "a UUID"));
  MESH_TRY_STATUS(
      validate_peer_list("GatewayNodes", site.gateway_nodes, kMeshGatewaysMax, is_lower_case_uuid, "a UUID"));
  return validate_peer_list("RevokedSerials", site.revoked_serials, kRevocationsMax, is_canonical_serial,
                            "a serial number");
}

Status validate_peering_settings(const PeeringSettings& settings) {
  if (settings.rows_max > kImportRowsMax)
    return error(Code::Invalid, "MaxImportedRows {} exceeds {}", settings.rows_max, kImportRowsMax);
  if (const std::string fault = text_fault(settings.role, kServiceNameMax); !fault.empty())
    return error(Code::Invalid, "Role {}", fault);
  if (settings.meta.size() > kServiceMetaMax)
    return error(Code::Invalid, "Meta has more than {} pairs", kServiceMetaMax);
  for (const auto& [key, value] : settings.meta) {
    if (const std::string fault = text_fault(key, kServiceMetaKeyMax); !fault.empty())
      return error(Code::Invalid, "a Meta key {}", fault);
    if (const std::string fault = text_fault(value, kServiceMetaValueMax); !fault.empty())
      return error(Code::Invalid, "Meta.{} {}", key, fault);
  }
  MESH_TRY_STATUS(validate_peer_list("CaptureNetworks", settings.capture_networks, kCaptureNetworksMax,
                                     is_network_text, "a network such as 10.9.0.0/16"));
  MESH_TRY_STATUS(validate_peer_addresses("ExternalAddresses", settings.external_addresses));
  return validate_peer_addresses("RemoteAddresses", settings.remote_addresses);
}

std::string printable_peer_text(std::string_view text) {
  return printable_text(text.substr(0, kPeerErrorBytesMax));
}

}  // namespace mesh::model
