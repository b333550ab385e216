// A read of the agent's view: what a handler gets and where its answer goes. Pure: no I/O, no clock; the same call is
// made again for each new view while a blocking query waits.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/http_api/target.h"
#include "agent/membership/nearness.h"
#include "agent/state/used_topics.h"
#include "agent/view.h"
#include "base/text/filter.h"
#include "base/text/json.h"
#include "base/result.h"
#include "model/acl/rights.h"
#include "model/catalog/discovery_sites.h"
#include "model/catalog/silence_grace.h"
#include "net/shared_bytes.h"

namespace mesh::agent {

inline constexpr std::size_t kInlineRowsMax = 512;  // longer lists are rendered off the API loop
inline constexpr std::size_t kInlineImportedRowsMax = 32;  // lower, because a peer controls the size of each row
// Beyond this, reads go to a server instead, so that a scan cannot displace the topics of DNS and the proxy.
inline constexpr std::size_t kApiTopicsMax = kUsedTopicsMax * 3 / 4;

// Why a handler has not written its response.
enum class ReadNeed : std::uint8_t { None, Topic, Server, Thread };

// The placeholder of a token secret in a body.
struct HiddenSecret {
  std::size_t begin = 0;  // the offsets of the JSON string, with its quotes
  std::size_t end = 0;
  std::string owner;
};

struct HiddenSecrets {
  bool readable = false;               // the cluster setting
  bool permitted = false;              // the caller has acl:write on this agent
  std::vector<HiddenSecret> places{};  // in order; empty unless both are true
};

struct Rendered {
  ReadNeed need = ReadNeed::None;
  model::Topic topic{};  // for ReadNeed::Topic
  std::uint64_t index = 0;
  bool filtered = false;
  bool repeats = false;
  net::SharedBytes body = nullptr;
  std::shared_ptr<const HiddenSecrets> secrets = nullptr;
};

class Reading {
 public:
  // Borrows view and target. min_index 0: the caller takes any answer.
  Reading(const AgentView& view, const Target& target, std::uint64_t min_index);
  ~Reading();  // logs what was refused
  Reading(const Reading&) = delete;
  Reading& operator=(const Reading&) = delete;

  [[nodiscard]] const AgentView& view() const { return view_; }
  [[nodiscard]] const model::Catalog& catalog() const { return *site_.rows; }  // the site's
  [[nodiscard]] const model::Site& site() const { return site_; }
  [[nodiscard]] model::Grace grace() const { return model::grace_at(view_.catalog, site_, view_.has_leader()); }  // for an empty result
  [[nodiscard]] const Target& target() const { return target_; }
  // Path argument i. REQUIRES the route's pattern has it.
  [[nodiscard]] const std::string& argument(std::size_t i) const { return target_.arguments.at(i); }
  [[nodiscard]] std::string_view service() const { return model::plain_service_name(argument(0)); }

  // Switches catalog(), rights() and the topics to a site.
  void enter(const model::Site& next);
  // Enters each site in turn until `suffices` returns true; the last one is not tested. Returns the number of
  // sites passed over. Changes to those sites also wake a blocking query. `local` are the permissions to use.
  std::size_t fail_over(std::span<const model::Site> sites, std::string_view name, const model::Rights& local,
                        const std::function<bool()>& suffices);

  // These come before newer(), which returns false if rows are missing. The first two limit the read to one
  // topic. They load nothing for a caller who may not read the name, because the result is empty anyway.
  void use_service(std::string_view name);
  void use_node(std::string_view name_or_id);
  void use_near(std::string_view otherwise = {});  // the node that nearness() measures from
  void use(const model::Topic& topic);
  void set_catalog_wide(bool wide) { catalog_wide_ = wide; }
  void require_server() { need_ = ReadNeed::Server; }
  // True if the handler should return, to be called again on another thread.
  [[nodiscard]] bool defer(std::size_t rows);
  // The same for a service's instances. A peer's checks count too, because it may attach thousands to one.
  [[nodiscard]] bool defer_instances(std::string_view name);
  void allow_deferring() { may_defer_ = true; }
  // Makes this a trial run, which only determines need().
  void probe() { probing_ = true; }
  [[nodiscard]] ReadNeed need() const { return catalog_wide_ && view_.catalog.is_partial() ? ReadNeed::Server : need_; }
  [[nodiscard]] Rendered outcome() const { return {need(), missing_, index_, filtered(), repeats(), nullptr, secrets_}; }  // without the body

  // Says by which index the answer is known. False: the caller has seen that already, so no body is wanted now.
  // A handler of replicated data calls this first, once.
  [[nodiscard]] bool newer(std::uint64_t index);
  // The same for what has no order but changes its index each time: anything else than the caller has seen is wanted.
  [[nodiscard]] bool other(std::uint64_t index);
  // Likewise by the answer itself: with the hash of its text as index.
  [[nodiscard]] bool other_than(std::string_view text);
  // Whether the answer is for somebody who has seen this index.
  [[nodiscard]] bool is_news_to(std::uint64_t seen) const { return ordered_ ? index_ > seen : index_ != seen; }
  [[nodiscard]] std::uint64_t index() const { return index_; }
  [[nodiscard]] bool wanted() const { return wanted_; }

  // By the parameter `near`, else by `otherwise`.
  [[nodiscard]] Nearness nearness(std::string_view otherwise = {}) const { return {view_.members, near(otherwise), view_.catalog}; }
  [[nodiscard]] std::string_view near(std::string_view otherwise = {}) const;

  [[nodiscard]] model::Rights& rights();
  // Whether the caller may read such a row.
  [[nodiscard]] bool shows(model::AclResource resource, std::string_view name) { return rights().shows(site_.read_need(rights(), resource, name)); }
  [[nodiscard]] bool shows(const model::Node& node) { return shows(model::AclResource::Node, node.name); }
  [[nodiscard]] bool shows(const model::ServiceInstance& instance) { return shows(model::AclResource::Service, instance.name); }
  [[nodiscard]] bool shows(const model::Node& node, const model::Check& check);
  [[nodiscard]] bool filtered() const { return rights_ && rights_->filtered(); }

  void use_filter(std::optional<Filter> filter) { filter_ = std::move(filter); }
  [[nodiscard]] bool filter_is_spent() const { return filter_ && filter_->is_spent(); }

  // The answer is not the same each time: it is shuffled.
  void vary() { varies_ = true; }
  // Another reading of the same view would write the same, and log nothing.
  [[nodiscard]] bool repeats() const { return !varies_ && (!rights_ || rights_->refusal().empty()); }

  [[nodiscard]] JsonWriter& json() { return json_; }
  // Writes a member whose value is the placeholder, and records it for token_secrets.h unless ?redact is set.
  void write_hidden_secret(std::string_view key, std::string owner);
  [[nodiscard]] std::string take_body() { return std::move(body_); }
  [[nodiscard]] std::string take_response_body();  // with the newline of ?pretty

 private:
  const AgentView& view_;
  const Target& target_;
  model::Site site_{&view_.catalog, nullptr};
  std::uint64_t index_floor_ = 1;
  std::uint64_t min_index_;
  std::uint64_t index_ = 0;
  bool wanted_ = true;
  bool ordered_ = true;
  bool varies_ = false;
  bool catalog_wide_ = false;
  bool may_defer_ = false;
  bool probing_ = false;
  ReadNeed need_ = ReadNeed::None;
  model::Topic missing_;
  std::optional<model::Rights> rights_;  // once they are asked for
  Bearer bearer_;                        // likewise: the target may go before this
  std::optional<Filter> filter_;
  std::shared_ptr<HiddenSecrets> secrets_;
  std::string body_;
  JsonWriter json_;
};

// Such a hash as clients see it, and back; 0: it is none of ours.
[[nodiscard]] std::string content_hash_text(std::uint64_t hash);
[[nodiscard]] std::uint64_t content_hash_of(std::string_view text);

}  // namespace mesh::agent
