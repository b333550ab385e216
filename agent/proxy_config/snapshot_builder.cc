#include "agent/proxy_config/snapshot_builder.h"

#include <algorithm>

#include "agent/proxy/explain.h"
#include "agent/proxy/explain_instance.h"
#include "base/clock.h"

namespace mesh::agent {

void SnapshotBuilder::update(AgentViewPtr view) {
  const auto topics = [](const AgentViewPtr& of) { return of->catalog.table_hash(model::kTableTopics); };
  if (newest_view_ != nullptr && (topics(view) != topics(newest_view_) ||
                                  !view->local.services().same_version(newest_view_->local.services())))
    schedule_.expedite();
  newest_view_ = std::move(view);
  refresh();
}

void SnapshotBuilder::refresh() {
  if (newest_view_ == nullptr) return;
  const MonoTime started = loop_.now();
  if (!options_.immediate && started < schedule_.next_update())
    return refresh_timer_.start_at(schedule_.next_update());
  view_ = newest_view_;
  for (SnapshotSource* source : sources_) {
    source->update(*view_);
    source->extend(view_);
  }
  publish();
  schedule_.on_updated(started, loop_.now() - started, view_->catalog.instance_count());
}

void SnapshotBuilder::publish() {
  if (view_ == nullptr) return;
  const bool loading = std::ranges::any_of(sources_, &SnapshotSource::loading);
  const MonoTime due = schedule_.next_publish({.has_catalog = view_->replica_ready, .loading = loading});
  const MonoTime started = loop_.now();
  if (!options_.immediate && started < due) return publish_timer_.start_at(due);
  if (view_->connected || connected_until_ == kNever) connected_until_ = view_->connected ? kNever : started;
  ProxyFeedInput input{.catalog = view_->catalog,
                       .local = view_->local,
                       .datacenter = options_.datacenter,
                       .trust_domain = options_.trust_domain,
                       .parts = &options_.parts,
                       .time = wall_now() - view_->clock_ahead.value_or(Duration{}),
                       .demand = view_->demand,
                       .offline = !view_->connected,
                       .listening = view_->listening.get(),
                       .connected_until = connected_until_};
  for (const SnapshotSource* source : sources_) source->contribute(input, options_.parts);
  auto next = build(input);
  publish_timer_.start_at(PublishSchedule::rebuild_time(
      loop_.now(), input.time, std::min(next->rules->until(), next->people->until())));
  if (next == published_) return;
  published_ = next;
  options_.on_snapshot(std::move(next));
  loader_.on_snapshot();
  schedule_.on_published(started, loop_.now() - started);
}

proxy::ProxySnapshotPtr SnapshotBuilder::build(const ProxyFeedInput& input) {
  RegexScope scope(0);
  const std::uint64_t hash = input.catalog.table_hash(model::kTableQueries);
  if (std::exchange(queries_hash_, hash) != hash) {
    for (const model::PreparedQuery* query : rows_of(input.catalog.queries()))
      if (query->is_template()) (void)Regex::compile(query->pattern.regexp);
    templates_ = scope.programs();
  }
  options_.parts.compiling = regexes_.services();
  auto next = feed_.update(input);
  if (scope.deferred().empty()) return next;
  regexes_.add(scope.deferred());
  options_.parts.compiling = regexes_.services();
  return feed_.update(input);
}

void SnapshotBuilder::load_service(const std::string& destination, UniqueFunction<void()> done) {
  if (published_ == nullptr) return done();
  const std::string service = proxy::explained_service(*published_, destination);
  std::set<std::string> services{service};
  if (const auto chain = find_chain(*published_, service)) chain->collect_services(services);
  std::erase_if(services, [this](const std::string& name) { return is_loaded(*published_, name); });
  if (services.empty()) return done();
  const auto slot = loads_.emplace(loads_.end());
  *slot = std::make_unique<proxy::ServiceWait>(loop_, loader_, std::move(services),
                                               [this, slot, next = std::move(done)](const auto&) mutable {
                                                 loads_.erase(slot);
                                                 next();
                                               });
}

}  // namespace mesh::agent
