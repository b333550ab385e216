// watch_load DATA-DIR STREAMS SERVICES SERVER...: the load generator of watches.py.
//
// Each stream has a separate mutual TLS connection, with the identity in DATA-DIR, and subscribes to
// service-0 and the following services. It tracks hashes instead of rows, and resumes like an agent.
// Prints "connected" when all streams are up and "delivered" when all have a new version of service-0,
// followed by the monotonic time in seconds and the number of streams that have broken so far.
#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>

#include "agent/identity/node_files.h"
#include "agent/rpc/server_channel.h"
#include "agent/state/replica.h"
#include "base/clock.h"
#include "net/loop/loop.h"
#include "net/tls/handshake.h"

namespace {

using namespace mesh;

constexpr std::size_t kConnectingMax = 32;  // while ramping up; reconnections are not paced
constexpr Duration kRunTimeMax = minutes(30);

struct Fleet {
  net::Loop loop{"watch-load"};
  net::HandshakePool pool{{.waiting_max = 65'536}};
  Rng rng{1};
  agent::NodeIdentity node;
  std::vector<net::Endpoint> servers;
  std::size_t size = 0;
  std::size_t connected = 0;
  std::size_t broken = 0;
  std::map<std::uint64_t, std::size_t> deliveries;  // by topic hash

  void report(std::string_view event) const {
    const std::chrono::duration<double> now = mono_now().time_since_epoch();
    fmt::print("{} {:.6f} {}\n", event, now.count(), broken);
    std::fflush(stdout);
  }
};

class Watcher final : private net::RpcStreamObserver {
 public:
  Watcher(Fleet& fleet, model::WatchRequest initial)
      : fleet_(fleet),
        request_(std::move(initial)),
        channel_(fleet.loop, fleet.pool, fleet.rng.fork(),
                 {fleet.node.record.datacenter, agent::trust_domain_of(fleet.node.record)}),
        retry_(fleet.loop, [this] { subscribe(); }) {
    channel_.set_servers(fleet.servers);
    channel_.set_identity(fleet.node.identity);
    channel_.set_trust(fleet.node.trust);
    subscribe();
  }

  [[nodiscard]] const model::WatchRequest& request() const { return request_; }

 private:
  void subscribe() { stream_ = channel_.open({model::kWatchPath}, encode(request_), *this); }

  void on_message(ByteView bytes) override {
    auto message = decode<model::WatchMessage>(bytes).value();
    if (message.kind == model::WatchKind::SnapshotBegin || message.kind == model::WatchKind::SnapshotRows)
      return;
    request_.known_index = message.index;
    request_.known_hashes = std::move(message.hashes);
    if (request_.known_topics.empty()) request_.known_topics = message.topic_hashes;
    for (const model::TopicHash& sent : message.topic_hashes) update(sent);
    if (!std::exchange(connected_, true) && ++fleet_.connected == fleet_.size) fleet_.report("connected");
  }

  void update(const model::TopicHash& sent) {
    for (model::TopicHash& known : request_.known_topics) {
      if (known.topic != sent.topic) continue;
      const bool changed = std::exchange(known.hash, sent.hash) != sent.hash;
      if (changed && sent.topic == request_.topics.front() && ++fleet_.deliveries[sent.hash] == fleet_.size)
        fleet_.report("delivered");
      return;
    }
  }

  void on_end(Status status) override {
    if (std::exchange(connected_, false)) {
      --fleet_.connected;
      ++fleet_.broken;
      if (!status.ok()) fmt::print(stderr, "{}\n", status.error().message);
    }
    stream_.reset();
    retry_.start_after(fleet_.rng.between(agent::kReplicaRetryMin, agent::kReplicaUnreachedRetryMax));
  }

  Fleet& fleet_;
  model::WatchRequest request_;
  agent::ServerChannel channel_;
  net::Timer retry_;
  std::unique_ptr<net::RpcStream> stream_;
  bool connected_ = false;
};

Status run(const std::vector<std::string>& arguments) {
  if (arguments.size() < 4)
    return error(Code::Invalid, "usage: watch_load DATA-DIR STREAMS SERVICES SERVER...");
  const int streams = std::atoi(arguments[1].c_str());
  const int services = std::atoi(arguments[2].c_str());
  if (streams < 1 || services < 1) return error(Code::Invalid, "STREAMS and SERVICES must be positive");
  Fleet fleet;
  fleet.size = static_cast<std::size_t>(streams);
  MESH_TRY(node, agent::NodeFiles(arguments[0]).read());
  fleet.node = std::move(node);
  for (std::size_t i = 3; i < arguments.size(); ++i) {
    MESH_TRY(server, net::Endpoint::parse(arguments[i]));
    fleet.servers.push_back(server);
  }
  model::WatchRequest request;
  request.version = model::kWatchVersion;
  request.node_id = fleet.node.record.node_id;
  for (int i = 0; i < services; ++i)
    request.topics.push_back(model::Topic::service(fmt::format("service-{}", i)));

  // Only the first stream loads the rows. The others start like agents that have a current cache.
  std::deque<Watcher> watchers;
  watchers.emplace_back(fleet, request);
  const auto has_room = [&] {
    return fleet.connected > 0 && watchers.size() - fleet.connected < kConnectingMax;
  };
  while (watchers.size() < fleet.size) {
    if (!fleet.loop.run_until(has_room, minutes(1)))
      return error(Code::Timeout, "only {} streams connected", fleet.connected);
    watchers.emplace_back(fleet, watchers.front().request());
  }
  fleet.loop.run_until([] { return false; }, kRunTimeMax);
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  const Status status = run({argv + 1, argv + argc});
  if (!status.ok()) fmt::print(stderr, "watch_load: {}\n", status.error().message);
  return status.ok() ? 0 : 1;
}
