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
    return running_.mapped().push_back(std::move(waiter));
  if (const auto read = queued_.find(key); read != queued_.end()) {
    newest_view_ = std::move(view);
    return read->second.push_back(std::move(waiter));
  }
  auto ticket = queue_.reserve(waiter.client);
  if (!ticket.ok()) return waiter.done(too_many_unread_responses(waiter.client));
  newest_view_ = std::move(view);
  const auto read = queued_.try_emplace(std::move(key)).first;
  read->second.push_back(std::move(waiter));
  using Output = std::pair<Result<Rendered>, Bytes>;
  queue_.submit(
      std::move(*ticket),
      [this, &route, target]() -> Output {
        Reading reading(*running_view_, target, 0);
        if (const Status status = route.read(reading); !status.ok()) return {status.error(), Bytes()};
        return {reading.outcome(), reading.take_response_body()};
      },
      [this](Output output) { finish(std::move(output.first), std::move(output.second)); },
      [this, read] { return start(read); });
}

// Returns false if nobody is left to receive the response.
bool RenderQueue::start(Waiters::iterator read) {
  Waiters::node_type next = queued_.extract(read);
  AgentViewPtr view = newest_view_;
  if (queued_.empty()) newest_view_ = nullptr;
  for (Waiter& waiter : std::exchange(next.mapped(), {})) {
    if (!waiter.is_waiting()) continue;
    if (bodies_.has_room(waiter.client))
      next.mapped().push_back(std::move(waiter));
    else
      waiter.done(too_many_unread_responses(waiter.client));
  }
  if (next.mapped().empty()) return false;
  running_ = std::move(next);
  running_view_ = std::move(view);
  return true;
}

void RenderQueue::finish(Result<Rendered> rendered, Bytes body) {
  running_view_ = nullptr;
  std::vector<Waiter> waiters = std::move(std::exchange(running_, {}).mapped());
  if (rendered.ok()) rendered->body = bodies_.hold(waiters.front().client, std::move(body));
  for (Waiter& waiter : waiters) waiter.done(rendered);
}

}  // namespace mesh::agent
