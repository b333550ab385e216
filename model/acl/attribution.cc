#include "model/acl/attribution.h"

#include "base/uuid.h"
#include "model/acl/delegation.h"

namespace mesh::model {
namespace {

constexpr std::string_view kWithToken = ", with token ";

}  // namespace

std::string token_attribution(const AclObject& token) {
  if (!token.user.empty()) return fmt::format("{}{} (signed in as {})", kWithToken, token.id, token.user);
  if (token.description.empty()) return fmt::format("{}{}", kWithToken, token.id);
  return fmt::format("{}{} ({})", kWithToken, token.id, token.description);
}

std::string without_attribution(std::string text) {
  const std::string_view marker = kWithToken.substr(0, kWithToken.size() - 1);  // a space follows the text
  for (auto at = text.find(marker); at != text.npos; at = text.find(marker, at)) text[at] = ';';
  return text;
}

std::pair<std::string_view, std::string_view> writer_of(std::string_view author) {
  if (author.starts_with("peer ")) return {author.substr(0, author.find(':')), {}};
  if (const auto at = author.find(kWithToken); at != author.npos) {
    const std::string_view token = author.substr(at + kWithToken.size());
    const std::string_view holder = token.substr(std::min(token.size(), Uuid::kTextBytes));
    return {holder.starts_with(" (signed in as ") ? holder : token.substr(0, Uuid::kTextBytes), {}};
  }
  const std::size_t user_bytes = author.starts_with("uid ") ? author.find_first_not_of("0123456789", 4) : 0;
  return {author.substr(0, user_bytes), author.substr(author.rfind(' ') + 1)};
}

void redact_author(const Rights& rights, std::string& author) {
  for (auto at = author.find(kWithToken); at != std::string::npos; at = author.find(kWithToken, at + 1)) {
    const std::size_t end = at + kWithToken.size() + Uuid::kTextBytes;
    if (end >= author.size() || author.compare(end, 2, " (") != 0) continue;
    if (!rights.allows(by_rule(to_read(AclResource::Acl)))) author.resize(end);
    return;
  }
}

ConfigEntry redacted(const Rights& rights, const Catalog& catalog, ConfigEntry entry) {
  redact_author(rights, entry.updated_by);
  if (shows_credentials(rights, entry)) return entry;
  if (entry.kind == ConfigKind::HttpRoute && check_route_owner(rights, catalog, entry).ok()) return entry;
  return masked(std::move(entry));
}

}  // namespace mesh::model
