#include "model/peering/qualified_name.h"

#include "model/policy/authorize.h"

namespace mesh::model {

QualifiedName::QualifiedName(std::string text)
    : text_(std::move(text)), remote_(is_peer_key(text_)), local_node_(is_node_source(text_)) {
  const std::size_t slash = remote_ ? text_.find('/', kPeerPrefix.size()) : std::string::npos;
  if (slash != std::string::npos && slash != kPeerPrefix.size())
    name_offset_ = static_cast<std::uint32_t>(slash + 1);
}

std::string_view QualifiedName::peer() const {
  if (name_offset_ == 0) return {};
  return std::string_view(text_).substr(kPeerPrefix.size(), name_offset_ - kPeerPrefix.size() - 1);
}

std::string_view QualifiedName::name() const { return std::string_view(text_).substr(name_offset_); }

CallerName CallerName::of_service(std::string name, std::string_view peer) {
  return parse(peer.empty() ? std::move(name) : ServiceKey{std::string(peer), std::move(name)}.text());
}

CallerName CallerName::of_node(std::string_view node, std::string_view peer) {
  return of_service(node_source(node), peer);
}

bool CallerName::is_person() const { return is_person_source(text()); }

std::string CallerName::budget_name() const {
  return is_remote() ? ServiceKey{std::string(peer()), std::string(kAnyService)}.text() : text();
}

}  // namespace mesh::model
