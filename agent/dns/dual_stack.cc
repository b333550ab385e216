#include "agent/dns/dual_stack.h"

#include "net/address.h"

namespace mesh::dns {
namespace {

const char* other_version_tag(std::string_view address) {
  return address.find(':') == std::string_view::npos ? "lan_ipv6" : "lan_ipv4";
}

// Tags are not validated when they are registered. A host name stays a CNAME, which excludes other records.
std::string_view if_other_version(std::string_view main, std::string_view tagged) {
  const auto first = net::IpAddress::parse(main);
  const auto second = net::IpAddress::parse(tagged);
  const bool usable = first.ok() && second.ok() && first->is_v4() != second->is_v4() && !second->is_any();
  return usable ? tagged : std::string_view();
}

std::string canonical_address(std::string_view text) {
  const auto ip = net::IpAddress::parse(text);
  return ip.ok() ? ip->to_string() : std::string();
}

}  // namespace

std::string_view other_address_of(const model::Node& node) {
  const auto tag = node.tagged_addresses.find(other_version_tag(node.address));
  return tag == node.tagged_addresses.end() ? std::string_view()
                                            : if_other_version(node.address, tag->second);
}

std::string_view other_address_of(const model::ServiceInstance& instance, const model::Node& node) {
  const std::string& main = instance.address.empty() ? node.address : instance.address;
  const auto tag = instance.tagged_addresses.find(other_version_tag(main));
  if (tag != instance.tagged_addresses.end()) return if_other_version(main, tag->second.address);
  return instance.address.empty() ? other_address_of(node) : std::string_view();
}

std::string reverse_other_address(const model::Node& node) {
  return canonical_address(other_address_of(node));
}

std::string reverse_other_address(const model::ServiceInstance& instance) {
  const auto tag = instance.tagged_addresses.find(other_version_tag(instance.address));
  if (tag == instance.tagged_addresses.end()) return {};
  return canonical_address(if_other_version(instance.address, tag->second.address));
}

}  // namespace mesh::dns
