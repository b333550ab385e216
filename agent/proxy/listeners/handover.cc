#include "agent/proxy/listeners/handover.h"

#include <algorithm>

namespace mesh::proxy {
namespace {

constexpr Duration kSetupPollInterval = milliseconds(5);
// A client's next request waits until its connection is found idle. Each scan visits all connections.
constexpr Duration kRetireScanInterval = milliseconds(20);
constexpr Duration kRetireScanPerConnection = microseconds(5);

}  // namespace

void Handover::send_together(MonoTime deadline, OnBatch on_batch) {
  on_batch_ = std::move(on_batch);
  table_.hold(deadline);
  poll_together();
}

void Handover::poll_together() {
  const std::vector<Connection*> open = table_.all();
  if (!std::ranges::all_of(open, &Connection::settled) && !table_.hold_expired())
    return together_timer_.start_after(kSetupPollInterval);
  std::vector<HandedConnection> batch;
  for (Connection* connection : open) {
    if (auto handed = connection->hand_over())
      batch.push_back(std::move(*handed));
    else
      connection->cut({model::ReasonCode::Draining, "the agent is restarting", {}});
  }
  on_batch_(std::move(batch), true);
}

void Handover::send_gradually(OnBatch on_batch) {
  on_batch_ = std::move(on_batch);
  table_.hold(kNever);
  poll_gradually();
}

void Handover::poll_gradually() {
  const bool expired = table_.hold_expired();
  std::vector<HandedConnection> batch;
  for (Connection* connection : table_.all()) {
    if (!expired && !connection->settled()) continue;
    if (auto handed = connection->hand_over()) batch.push_back(std::move(*handed));
    // This does not affect sockets that were just handed over.
    connection->cut({model::ReasonCode::Draining, "the agent was replaced", {}});
  }
  const bool last = table_.size() == 0 && (expired || table_.worker().http().close_idle());
  if (last || !batch.empty()) on_batch_(std::move(batch), last);
  if (!last)
    gradual_timer_.start_after(kRetireScanInterval +
                               kRetireScanPerConnection * static_cast<int>(table_.size()));
}

void Handover::receive(HandedConnection handed) {
  if (handed.state.http && !started_) return waiting_.push_back(std::move(handed));
  auto continued = std::make_unique<ContinuedConnection>(table_, std::move(handed));
  table_.worker().metrics().accepted(continued->direction());
  Connection& connection = table_.add(std::move(continued));
  if (started_) table_.recheck_adopted(connection);
}

void Handover::start() {
  started_ = true;
  for (HandedConnection& handed : std::exchange(waiting_, {})) receive(std::move(handed));
}

}  // namespace mesh::proxy
