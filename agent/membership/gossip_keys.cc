#include "agent/membership/gossip_keys.h"

#include <utility>

#include "base/telemetry/log.h"
#include "gossip/driver_key.h"
#include "model/cluster/gossip_keys.h"
#include "net/loop/loop.h"

namespace mesh::daemon {

GossipKeys::GossipKeys(net::Loop& loop, net::RpcChannel& servers, Rng rng, Options options)
    : loop_(loop), disk_(loop.ref(), net::WorkerPool::blocking()), rng_(rng.fork()), options_(std::move(options)), servers_(loop, servers, rng_.fork()),
      timer_(loop, [this] { ask(); }) {}

void GossipKeys::update(const agent::AgentView& view) {
  const model::Cluster* cluster = view.catalog.cluster();
  if (!view.connected || view.leader.empty() || cluster == nullptr) return;
  if (view.leader == leader_ && cluster->gossip_keys == changed_at_) return;
  leader_ = view.leader;
  changed_at_ = cluster->gossip_keys;
  ask();
}

void GossipKeys::ask() {
  if (std::exchange(asking_, true)) {
    again_ = true;
    return;
  }
  timer_.stop();
  model::GossipKeysRequest request;
  request.node_id = options_.node_id;
  for (const Bytes& key : model::split_gossip_keys(options_.keys)) request.held.push_back(gossip::key_id(key).value());
  servers_.ask<model::GossipKeysResponse>({model::kGossipKeysPath}, encode(request), loop_.now() + kGossipKeysTime,
                                          [this](const Result<model::GossipKeysResponse>& answer) { answered(answer); });
}

void GossipKeys::answered(const Result<model::GossipKeysResponse>& answer) {
  const Status usable = answer.ok() ? model::check_gossip_keys(answer->keys) : Status(answer.error());
  if (!usable.ok()) {
    LOG_DEBUG("cannot fetch the gossip keys from the servers", {"why", usable.error()});
    return done(retry_.next());
  }
  retry_.reset();
  if (answer->keys == options_.keys) return done(rng_.between(kGossipKeysEvery / 2, kGossipKeysEvery));
  take(answer->keys);
}

// On disk first: whoever has told the servers that it holds a key still does after a power cut.
void GossipKeys::take(Bytes keys) {
  disk_.run([files = options_.files, keys] { return files.write_gossip_keys(keys); },
            [this, keys](const Status& written) {
              if (!written.ok()) LOG_WARN("cannot save the gossip keys; the next start fetches them from a server", {"why", written.error()});
              options_.keys = keys;
              LOG_INFO("gossip keys changed", {"keys", model::split_gossip_keys(keys).size()});
              options_.on_keys(options_.keys);
              again_ = true;
              done(Duration(0));
            });
}

void GossipKeys::done(Duration until_next) {
  asking_ = false;
  if (std::exchange(again_, false)) return ask();
  timer_.start_after(until_next);
}

}  // namespace mesh::daemon
