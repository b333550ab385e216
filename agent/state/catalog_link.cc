#include "agent/state/catalog_link.h"

#include "agent/state/required_topics.h"
#include "base/ascii.h"
#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::agent {

CatalogLink::CatalogLink(Parts parts, Rng rng, const LocalState& local, UniqueFunction<void()> on_change)
    : parts_(parts),
      on_change_(std::move(on_change)),
      sync_(local, rng.fork()),
      replica_(parts.loop, parts.channel, rng.fork(), local.node().id.text(), [this] { replica_changed(); }),
      local_(local),
      expiry_(parts.loop, [this] { expire_topics(); }),
      timer_(parts.loop, [this] {
        send(sync_.on_tick(parts_.loop.now()));
        on_change_();
      }) {
  if (parts.shared_catalog != nullptr) {
    replica_.share(parts.shared_catalog);
    return;
  }
  replica_.set_topic_source([this] { return wanted_topics(); });
  const auto on_demand = callbacks_.bind([this] { take_demand(); });
  demand_ = std::make_shared<CatalogDemand>([loop = parts.loop.ref(), on_demand] { loop.post(on_demand); });
  expiry_.start_after(kTopicExpiryInterval);
}

void CatalogLink::restore(model::Catalog catalog, MonoTime fresh_at) {
  for (const model::Topic& topic : catalog.topics()) used_.add({&topic, 1}, parts_.loop.now());
  replica_.restore(std::move(catalog), fresh_at);
}

model::TopicSet CatalogLink::wanted_topics() {
  model::TopicSet topics = required_topics(replica_.catalog(), local_, used_.topics(), chains_).value_or(model::TopicSet());
  std::erase_if(topics, [](const model::Topic& topic) { return !topic.is_valid(); });
  if (topics.size() > model::kTopicsMax) topics.clear();
  wanted_ = topics;
  return topics;
}

void CatalogLink::take_demand() {
  const CatalogDemand::Requests requests = demand_->take();
  if (used_.add(requests.topics, parts_.loop.now())) replica_.topics_changed();
  if (used_.is_over_limit()) expire_topics();
  replica_.await_index(requests.index);
}

void CatalogLink::expire_topics() {
  if (used_.trim(replica_.catalog(), parts_.loop.now())) replica_.topics_changed();
  demand_->reset_reported();
  expiry_.start_after(kTopicExpiryInterval);
  on_change_();  // readers report a use once per view, and an outage brings none
}

void CatalogLink::set_local(const LocalState& local) {
  const bool results_only = local.definition_revision() == local_.definition_revision() && local.services().same_version(local_.services());
  local_ = local;
  if (!results_only) replica_.topics_changed();
  send(sync_.on_local(parts_.loop.now(), local));
}

void CatalogLink::replica_changed() {
  const bool other_routes = affects_topics(chains_.update(replica_.catalog()), local_, wanted_);
  std::uint64_t hash = 0;
  for (const model::TableId table : {model::kTableNames, model::kTableServers, model::kTableQueries, model::kTableNodeNames,
                                     model::kTablePeerings, model::kTableImportedNames})
    hash += replica_.catalog().table_hash(table);
  if (replica_.catalog().mesh_gateway(local_.node().id) != nullptr) ++hash;
  if (std::exchange(common_hash_, hash) != hash || other_routes) replica_.topics_changed();
  send(sync_.on_replica(parts_.loop.now(), replica_.catalog()));
  on_change_();
}

void CatalogLink::set_author(const std::string& check_id, std::string_view author, std::uint64_t revision) {
  constexpr std::size_t kAuthorBytesMax = 256;  // the servers reject a longer or unprintable one, which would stop the sync
  authors_[check_id] = printable_text(author.substr(0, kAuthorBytesMax));
  authored_revision_ = revision;
}

void CatalogLink::add_author(model::Command& command) const {
  const auto look_up = [&](const std::string& check_id) {
    if (const auto found = authors_.find(check_id); found != authors_.end()) command.by = found->second;
  };
  if (command.deregistration()) look_up(command.deregistration()->check_id);
  if (command.registration())
    for (const model::Check& check : command.registration()->checks) look_up(check.check_id);
}

void CatalogLink::send(std::vector<model::Command> commands) {
  const MonoTime now = parts_.loop.now();
  if (sync_.synced_revision() >= authored_revision_) authors_.clear();
  for (auto& command : commands) {
    add_author(command);
    if (leaving_) {  // an error starts no further round by itself
      (void)sync_.on_done(now, error(Code::Unavailable, "this node is leaving"));
    } else {
      parts_.servers.apply(std::move(command), now + kSyncWriteTimeout,
                           [this](Result<model::CommandResult> result) { written(std::move(result)); });
    }
  }
  timer_.start_at(sync_.next_deadline());
  log_delays(now);
}

void CatalogLink::log_delays(MonoTime now) {
  constexpr Duration kDelayLogPause = minutes(1);
  const Sync::Delays& delays = sync_.delays();
  if (std::exchange(logged_delays_, delays.total) == delays.total || now < next_delay_log_) return;
  next_delay_log_ = now + kDelayLogPause;
  LOG_WARN("checks or registrations change too often, so this agent delays and merges its writes to the catalog", {"id", delays.last_id},
           {"try", "look for a client that changes this check or instance in a loop"});
}

void CatalogLink::written(Result<model::CommandResult> result) {
  if (!result.ok()) LOG_WARN("this node's state could not be written to the catalog", {"why", result.error()});
  if (result.ok()) replica_.await_index(result->index);
  send(sync_.on_done(parts_.loop.now(), result.ok() ? Result<std::uint64_t>(result->index) : std::move(result).error()));
  on_change_();
}

}  // namespace mesh::agent
