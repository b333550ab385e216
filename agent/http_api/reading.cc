#include "agent/http_api/reading.h"

#include <fmt/format.h>

#include <algorithm>

#include "agent/http_api/access.h"
#include "base/hash.h"
#include "base/text/integer.h"

namespace mesh::agent {

Reading::Reading(const AgentView& view, const Target& target, std::uint64_t min_index)
    : view_(view),
      target_(target),
      min_index_(min_index),
      json_(body_, JsonWriter::Options{.pretty = target.flag("pretty")}) {}

Reading::~Reading() {
  if (rights_ && !probing_ && (need() == ReadNeed::None || rights_->refused())) log_refusal(*rights_, bearer_);
}

model::Rights& Reading::rights() {
  if (rights_) return *rights_;
  bearer_ = target_.bearer;
  rights_.emplace(rights_of(view_, bearer_));
  if (site_.peering != nullptr) rights_ = site_.scoped(*rights_);
  return *rights_;
}

void Reading::enter(const model::Site& next) {
  if (next.peering == site_.peering) return;
  site_ = next;
  rights_.reset();
}

std::size_t Reading::fail_over(std::span<const model::Site> sites, std::string_view name, const model::Rights& local,
                               const std::function<bool()>& suffices) {
  const model::Catalog& all = view_.catalog;
  std::size_t chosen = sites.size();
  for (std::size_t i = 0; i < sites.size(); ++i) {
    const model::Site& each = sites[i];
    const std::string key = each.key(name);
    const bool loads = !catalog_wide_ && each.may_read(each.scoped(local), model::AclResource::Service, name);
    if (i > chosen) {
      // Loaded in advance, because the outage that causes a failover may include the servers.
      if (loads && all.mesh_name(key) != nullptr && all.topic_count() < kApiTopicsMax) view_.use(model::Topic::service(key));
      continue;
    }
    enter(each);
    if (loads) use(model::Topic::service(key));
    index_floor_ = std::max(index_floor_, all.service_health_index(key));
    if (catalog_wide_) index_floor_ = std::max({index_floor_, catalog().instances_index(), catalog().checks_index()});
    if (i + 1 == sites.size() || need() != ReadNeed::None || suffices()) chosen = i;
  }
  return chosen;
}

bool Reading::shows(const model::Node& node, const model::Check& check) {
  return shows(node) && (check.service_id.empty() || shows(model::AclResource::Service, check.service_name));
}

void Reading::use(const model::Topic& topic) {
  if (view_.catalog.topic_count() >= kApiTopicsMax && !view_.catalog.holds(topic)) return require_server();
  if (view_.use(topic) || need_ != ReadNeed::None) return;
  need_ = ReadNeed::Topic;
  missing_ = topic;
}

void Reading::use_service(std::string_view name) {
  catalog_wide_ = false;
  if (site_.may_read(rights(), model::AclResource::Service, name)) return use(model::Topic::service(site_.key(name)));
  if (view_.catalog.is_partial() && view_.catalog.mesh_name(site_.key(name)) != nullptr) (void)shows(model::AclResource::Service, name);  // sets filtered()
}

void Reading::use_node(std::string_view name_or_id) {
  catalog_wide_ = false;
  if (site_.peering != nullptr) {
    if (view_.catalog.is_partial()) require_server();  // imported nodes have no topics
    return;
  }
  const std::string_view id = catalog().node_id_of(name_or_id);
  if (id.empty()) return;
  const std::string_view name = catalog().node_name_of(id);
  if (rights().allows(to_read(model::AclResource::Node, name))) return use(model::Topic::node(id));
  if (catalog().is_partial()) (void)shows(model::AclResource::Node, name);  // sets filtered()
}

void Reading::use_near(std::string_view otherwise) {
  if (const auto topic = near_topic(view_.members, near(otherwise), catalog(), rights())) use(*topic);
}

std::string_view Reading::near(std::string_view otherwise) const {
  if (site_.peering != nullptr) return {};  // coordinates are local, and a peer's node IDs may equal ours
  const std::string_view node = target_.query.get("near").value_or(otherwise);
  const std::string& origin = target_.bearer.origin;
  return !origin.empty() && (node == "_agent" || node == "_ip") ? std::string_view(origin) : node;
}

bool Reading::defer(std::size_t rows) {
  if (may_defer_ && rows > (site_.peering == nullptr ? kInlineRowsMax : kInlineImportedRowsMax)) need_ = ReadNeed::Thread;
  return need_ == ReadNeed::Thread;
}

bool Reading::defer_instances(std::string_view name) {
  std::size_t rows = catalog().instance_count(name);
  if (may_defer_ && rows <= kInlineImportedRowsMax && site().peering != nullptr)
    for (const model::InstanceView& instance : catalog().instances_of(name)) rows += instance.checks.size();
  return defer(rows);
}

void Reading::write_hidden_secret(std::string_view key, std::string owner) {
  json_.key(key);
  const std::size_t begin = body_.size();
  json_.string(model::kHiddenSecret);
  if (target_.flag("redact")) return;
  if (secrets_ == nullptr)
    secrets_ = std::make_shared<HiddenSecrets>(
        HiddenSecrets{catalog().has_readable_secrets(), rights().allows(by_rule(to_write(model::AclResource::Acl)))});
  if (secrets_->readable && secrets_->permitted) secrets_->places.push_back({begin, body_.size(), std::move(owner)});
}

std::string Reading::take_response_body() {
  if (target_.flag("pretty")) body_ += '\n';
  return take_body();
}

bool Reading::newer(std::uint64_t index) {
  index_ = std::max(index, index_floor_);
  wanted_ = is_news_to(min_index_);
  if (!wanted_ || probing_ || need() != ReadNeed::None) return false;
  return !(catalog_wide_ && defer(catalog().node_count() + catalog().instance_count()));
}

bool Reading::other(std::uint64_t index) {
  ordered_ = false;
  return newer(index);
}

bool Reading::other_than(std::string_view text) { return other(xxh3_64(text)); }

std::string content_hash_text(std::uint64_t hash) { return fmt::format("{:016x}", hash); }

std::uint64_t content_hash_of(std::string_view text) { return parse_integer<std::uint64_t>(text, 16).value_or(0); }

}  // namespace mesh::agent
