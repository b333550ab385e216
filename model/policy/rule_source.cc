#include "model/policy/rule_source.h"

#include "model/names.h"
#include "model/peering/service_key.h"

namespace mesh::model {

RuleSource RuleSource::parse(std::string_view source) {
  const bool is_group = source.starts_with(kSamenessGroupPrefix);
  if (!is_group && !is_peer_key(source)) return {source};
  const std::string_view rest = source.substr(source.find('/') + 1);
  const std::string_view site = rest.substr(0, rest.find('/'));
  if (site == rest || !is_dns_label(site)) return {source};
  RuleSource parsed{rest.substr(site.size() + 1)};
  (is_group ? parsed.sameness_group : parsed.peer) = site;
  return parsed;
}

Result<std::string> RuleSource::text() const {
  if (!is_qualified()) return std::string(name);
  if (!peer.empty() && !sameness_group.empty())
    return error(Code::Invalid, "Peer and SamenessGroup are mutually exclusive; specify only one");
  const std::string_view site = peer.empty() ? sameness_group : peer;
  if (!is_dns_label(site))
    return error(Code::Invalid, "{} \"{}\" is not valid; use up to {} letters, digits and hyphens",
                 peer.empty() ? "SamenessGroup" : "Peer", site.substr(0, kDnsLabelMax), kDnsLabelMax);
  const RuleSource given = parse(name);
  if (given.is_qualified() &&
      (!same_name(given.peer, peer) || !same_name(given.sameness_group, sameness_group)))
    return error(Code::Invalid, "the source {} does not belong to {}; specify the peer or group only once",
                 name.substr(0, kServiceNameMax), site);
  return fmt::format("{}{}/{}", peer.empty() ? kSamenessGroupPrefix : kPeerPrefix, site, given.name);
}

}  // namespace mesh::model
