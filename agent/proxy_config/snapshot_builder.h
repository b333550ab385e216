// Builds the proxy's snapshots from a view and a list of sources, in the agent and in a draining process.
// PublishSchedule decides when. One loop.
#pragma once

#include <list>
#include <optional>
#include <vector>

#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy_config/proxy_feed.h"
#include "agent/proxy_config/publish_schedule.h"
#include "agent/proxy_config/regex_compiler.h"
#include "agent/service.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class SnapshotBuilder {
 public:
  struct Options {
    std::string datacenter;
    std::string trust_domain;
    UniqueFunction<void(proxy::ProxySnapshotPtr)> on_snapshot;  // only for one that differs from the last
    proxy::SourcedParts parts{};                                // each stays until a source sets it
    bool immediate = false;                                     // neither throttle nor wait for sources
  };
  SnapshotBuilder(net::Loop& loop, Options options) : loop_(loop), options_(std::move(options)) {}

  // Sources are called in this order. They must exist for as long as the loop runs.
  void add(SnapshotSource& source) { sources_.push_back(&source); }

  // After the first snapshot, a change to the local services is published before this returns.
  void update(AgentViewPtr view);
  // Passes the newest view to the sources again, then publishes.
  void refresh();
  void publish();

  // As extended by the sources; null before the first update.
  [[nodiscard]] const AgentViewPtr& view() const { return view_; }
  // Null until the first one is published.
  [[nodiscard]] const proxy::ProxySnapshotPtr& snapshot() const { return published_; }
  // Calls `done` once snapshot() has the service and its route targets, or loading them has timed out.
  void load_service(const std::string& destination, UniqueFunction<void()> done);

 private:
  [[nodiscard]] proxy::ProxySnapshotPtr build(const ProxyFeedInput& input);

  net::Loop& loop_;
  Options options_;
  std::vector<SnapshotSource*> sources_;
  ProxyFeed feed_;
  RegexCompiler regexes_{loop_, [this] { publish(); }};
  RegexPrograms templates_;  // of prepared queries, so that lookups find them compiled
  std::uint64_t queries_hash_ = 0;
  PublishSchedule schedule_;
  AgentViewPtr newest_view_;  // ahead of view_ while updates are throttled
  AgentViewPtr view_;
  std::optional<MonoTime> connected_until_;  // to a server; kNever: it still is
  proxy::ProxySnapshotPtr published_;
  proxy::ServiceLoader loader_{published_};
  std::list<std::unique_ptr<proxy::ServiceWait>> loads_;
  net::Timer refresh_timer_{loop_, [this] { refresh(); }};
  net::Timer publish_timer_{loop_, [this] { publish(); }};  // until a grant expires or the throttle ends
};

}  // namespace mesh::agent
