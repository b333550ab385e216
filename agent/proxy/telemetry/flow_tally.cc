#include "agent/proxy/telemetry/flow_tally.h"

#include <utility>

#include "model/telemetry/path_template.h"

namespace mesh::proxy {

namespace {

constexpr std::uint32_t kIdleMax = 30;

// Source, destination, method, verdict and path; a NUL behind each of the first three.
model::Flow flow_of(std::string_view key, std::uint64_t count) {
  const auto next = [&key] {
    const std::size_t end = key.find('\0');
    const std::string_view part = key.substr(0, end);
    key.remove_prefix(end + 1);
    return std::string(part);
  };
  model::Flow flow;
  flow.source = next();
  flow.destination = next();
  flow.method = next();
  flow.path = key.substr(1);
  flow.protocol = flow.method.empty() ? model::Protocol::Tcp : model::Protocol::Http;
  flow.count = count;
  const auto verdict = static_cast<model::Verdict>(key.front());
  flow.refused = verdict == model::Verdict::Refused ? count : 0;
  flow.granted = verdict == model::Verdict::Granted ? count : 0;
  return flow;
}

model::Verdict verdict_of(bool refused, bool granted) { return refused ? model::Verdict::Refused : granted ? model::Verdict::Granted : model::Verdict::Allowed; }

}  // namespace

void FlowTally::set_key(std::string_view source, std::string_view destination, std::string_view method, model::Verdict verdict) {
  key_.assign(source);
  for (const std::string_view part : {destination, method}) {
    key_ += '\0';
    key_.append(part);
  }
  key_ += '\0';
  key_ += static_cast<char>(verdict);
}

void FlowTally::add(std::size_t rows_max, bool audited) {
  if (!has_more()) has_more_.store(true, std::memory_order_relaxed);
  auto at = rows_.find(key_);
  if (at == rows_.end() && rows_.size() < rows_max) at = rows_.try_emplace(key_).first;
  if (at == rows_.end()) {
    ++left_out_;
    return;
  }
  ++at->second.count;
  at->second.audited += audited ? 1 : 0;
}

void FlowTally::count(const model::CallerName& source, std::string_view destination, const model::Decision& decision, FlowRequest request) {
  set_key(source.text(), destination, request.method, verdict_of(!decision.allowed, decision.granted));
  if (!request.path.empty()) model::append_path_template(key_, request.path);
  // Another site can create any number of callers, which must leave room for local ones.
  add(source.is_remote() ? kFlowsTalliedMax / 2 : kFlowsTalliedMax, decision.audited());
}

FlowTally::Taken FlowTally::take(WallTime now) {
  has_more_.store(false, std::memory_order_relaxed);
  Taken taken{{}, std::exchange(left_out_, 0)};
  for (auto at = rows_.begin(); at != rows_.end();) {
    Row& row = at->second;
    if (row.count == 0 && ++row.idle > kIdleMax) {
      at = rows_.erase(at);
      continue;
    }
    if (row.count != 0) {
      model::Flow& flow = taken.flows.emplace_back(flow_of(at->first, row.count));
      flow.first_seen = flow.last_seen = now;
      flow.audited = row.audited;
      row = {};
    }
    ++at;
  }
  return taken;
}

}  // namespace mesh::proxy
