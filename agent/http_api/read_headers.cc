#include "agent/http_api/read_headers.h"

#include <algorithm>

namespace mesh::agent {
namespace {

std::string_view consistency_name(model::ReadMode mode) {
  switch (mode) {
    case model::ReadMode::Default: return "leader";
    case model::ReadMode::Stale: return "stale";
    case model::ReadMode::Consistent: return "consistent";
  }
  return "leader";
}

}  // namespace

void add_read_headers(net::HttpResponse& response, const ReadHeaders& headers) {
  response.headers.add("X-Consul-Index", std::to_string(std::max<std::uint64_t>(headers.index, 1)));
  response.headers.add("X-Consul-KnownLeader", headers.known_leader ? "true" : "false");
  response.headers.add("X-Consul-LastContact", std::to_string(std::max<std::int64_t>(to_millis(headers.last_contact), 0)));
  if (headers.mode)
    response.headers.add("X-Consul-Effective-Consistency", std::string(consistency_name(*headers.mode)));
}

void add_policy_header(net::HttpResponse& response, const model::Catalog& catalog) {
  response.headers.add("X-Consul-Default-ACL-Policy",
                       catalog.acl_mode() == model::AclMode::Deny ? "deny" : "allow");
}

void add_filtered_header(net::HttpResponse& response, bool filtered, const Bearer& bearer) {
  if (filtered && !bearer.accessor.empty()) response.headers.add("X-Consul-Results-Filtered-By-ACLs", "true");
}

}  // namespace mesh::agent
