#include "agent/http_api/render_queue.h"

namespace mesh::agent {

// A part can contain any byte, so each has a length prefix.
std::string read_key(const Route& route, const Target& target) {
  std::string key;
  key.reserve(128);
  key = route.path;
  const auto add = [&key](std::string_view part) {
    append_be32(key, static_cast<std::uint32_t>(part.size()));
    key += part;
  };
  add(target.bearer.may_do_all ? "all" : target.bearer.accessor);
  // A prepared query can contain its own `near`.
  add(target.query.has("near") || route.path.starts_with("/v1/query/") ? target.bearer.origin : "");
  for (const std::string& argument : target.arguments) add(argument);
  for (const auto& [parameter, value] : target.query.items()) {
    const std::string_view name = parameter;
    if (name == "index" || name == "wait" || name == "stale" || name == "consistent" || name == "cached" ||
        name == "hash")
      continue;
    add(name);
    add(value);
  }
  return key;
}

Error too_many_unread_responses(std::string_view client) {
  return error(Code::Overloaded, "too many large responses are pending for {}; retry later", client);
}

void RenderQueue::add(const Route& route, const Target& target, AgentViewPtr view, Waiter waiter) {
  std::string key = read_key(route, target);
  if (running_ && running_view_ == view && running_.key() == key)
    return running_.mapped().waiters.push_back(std::move(waiter));
  auto job = queued_.find(key);
  if (job == queued_.end()) {
    FairQuota::Slot slot = quota_.acquire(waiter.client);
    if (slot == nullptr) return waiter.done(too_many_unread_responses(waiter.client));
    job = queued_.emplace(std::move(key), Job{&route, target, std::move(slot)}).first;
    by_client_[waiter.client].push_back(job);
  }
  job->second.waiters.push_back(std::move(waiter));
  newest_view_ = std::move(view);
  start_next();
}

RenderQueue::Jobs::node_type RenderQueue::take_next() {
  auto client = by_client_.upper_bound(last_client_);
  if (client == by_client_.end()) client = by_client_.begin();
  last_client_ = client->first;
  Jobs::node_type job = queued_.extract(client->second.front());
  client->second.pop_front();
  if (client->second.empty()) by_client_.erase(client);
  return job;
}

void RenderQueue::start_next() {
  while (!running_ && !queued_.empty()) {
    running_ = take_next();
    Job& job = running_.mapped();
    for (Waiter& waiter : std::exchange(job.waiters, {})) {
      if (!waiter.is_waiting()) continue;
      if (bodies_.has_room(waiter.client))
        job.waiters.push_back(std::move(waiter));
      else
        waiter.done(too_many_unread_responses(waiter.client));
    }
    if (job.waiters.empty()) {
      running_ = {};
      continue;
    }
    if (worker_ == nullptr) worker_ = std::make_unique<net::BlockingWorker>(loop_.ref(), "api-render");
    running_view_ = newest_view_;
    using Output = std::pair<Result<Rendered>, Bytes>;
    worker_->run(
        [route = job.route, target = job.target, view = running_view_]() -> Output {
          Reading reading(*view, target, 0);
          if (const Status status = route->read(reading); !status.ok()) return {status.error(), Bytes()};
          return {reading.outcome(), reading.take_response_body()};
        },
        [this](Output output) { finish(std::move(output.first), std::move(output.second)); });
  }
  if (queued_.empty()) newest_view_ = nullptr;
}

void RenderQueue::finish(Result<Rendered> rendered, Bytes body) {
  running_view_ = nullptr;
  std::vector<Waiter> waiters = std::move(std::exchange(running_, {}).mapped().waiters);
  if (rendered.ok()) rendered->body = bodies_.hold(waiters.front().client, std::move(body));
  for (Waiter& waiter : waiters) waiter.done(rendered);
  start_next();
}

}  // namespace mesh::agent
