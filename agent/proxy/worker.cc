#include "agent/proxy/worker.h"

#include "agent/proxy/listeners/outbound.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {

Worker::Worker(net::Loop& loop, const WorkerOptions& options, const ListenerOptions& listening, net::HandshakePool& pool,
               const CallerProof& proof, SharedBudgets& budgets, ProxyMetrics& metrics)
    : reports_panics_(listening.primary),
      context_(loop, options, pool, proof, budgets, metrics,
               [this](PooledConnection connection, ByteView data) { listeners_.accept_pooled(std::move(connection), data); }),
      listeners_(connections_, listening),
      link_probes_(loop, context_.call_tally().links(), budgets.handshakes) {
  context_.socket_guard() = SocketGuard(listening.reserved_paths);
}

void Worker::take(ProxySnapshotPtr snapshot) {
  connections_.udp().before_snapshot(*snapshot);
  const ProxySnapshotPtr before = context_.set_snapshot(std::move(snapshot));
  const ProxySnapshot& now = *context_.snapshot();
  if (listeners_.start()) handover_.start();
  listeners_.update(*before);
  const bool compiled = before->compiling != nullptr && before->compiling != now.compiling;
  if (compiled || before->rules != now.rules || before->instances != now.instances || before->tokens != now.tokens) {
    for (Connection* connection : connections_.all()) connection->recheck();
    context_.mirrors().recheck();
  }
  if (before->identities->trust != now.identities->trust || before->removed != now.removed || before->revoked != now.revoked || before->sites != now.sites)
    connections_.recheck_peers(*before);
  else if (before->people != now.people || before->person_identities != now.person_identities)
    connections_.recheck_people();
  if (before->endpoints != now.endpoints) update_endpoints(*before->endpoints);
  if (before->unloaded != now.unloaded || before->compiling != now.compiling || before->identities != now.identities || before->instances != now.instances ||
      before->callers != now.callers || before->people != now.people || before->person_identities != now.person_identities)
    context_.loader().on_snapshot();
  if (before->demand != now.demand) report_services_in_use();
  if (udp_) udp_->on_snapshot();
  if (udp_handover_) udp_handover_->on_snapshot();
  if (refusals_ && before->endpoints != now.endpoints) refusals_->on_snapshot();
}

void Worker::carry(DatagramSource* datagrams) {
  if (datagrams != nullptr) udp_ = std::make_unique<UdpRouter>(connections_, *datagrams);
  udp_handover_ = std::make_unique<UdpHandover>(connections_.udp(), udp_.get());
}

void Worker::track_refusals(RefusalTracker::Observer observer, std::vector<PinnedDial> inherited) {
  refusals_ = std::make_unique<RefusalTracker>(context_, connections_.port_polls(), std::move(observer),
                                               std::move(inherited));
}

void Worker::suspect(const PinnedDial& dial, model::ReasonCode reason) {
  if (refusals_) refusals_->suspect(dial, reason);
}

std::vector<model::PairCounts> Worker::take_calls() {
  CallTally& tally = context_.call_tally();
  connections_.tally_in_flight();
  if (tally.has_calls()) {
    context_.http().sample_links(tally.links());
    context_.tcp_pool().sample_links(tally.links());
  }
  link_probes_.collect();
  std::vector<model::PairCounts> pairs = tally.take(*context_.snapshot());
  for (const CalledHost& host : tally.links().called())
    if (host.round_trip) context_.metrics().families().round_trips.with({host.name}).observe(*host.round_trip);
  link_probes_.schedule();
  return pairs;
}

void Worker::forward(ForwardedClient client) {
  if (!client.stream.socket) return record_denial(client);
  auto stream = net::take_over(context_.loop(), std::move(client.stream));
  if (!stream.ok()) return;
  context_.metrics().accepted(Direction::Outbound);
  auto connection = std::make_unique<OutboundConnection>(connections_, std::move(*stream), client);
  connections_.add(std::move(connection));
}

// No destination sees this call, so it would be missing from the flows and metrics.
void Worker::record_denial(const ForwardedClient& client) {
  const model::Decision decision = authorize(*context_.snapshot(), client.person.text(), client.service);
  if (decision.allowed) return;
  context_.admission().flows().count(client.person, client.service, decision);
  context_.metrics().accepted(Direction::Outbound);
  context_.metrics().closed(Direction::Outbound, client.person.text(), client.service, decision.reason);
  if (context_.call_tally().enabled()) context_.call_tally().count_direct(client.person, ServiceName::local(client.service), {decision.reason, 0, 0});
  LOG_INFO("denied a person's connection", {"person", client.person.text()}, {"service", client.service}, {"token", client.token});
}

void Worker::stop_accepting() {
  listeners_.close_all();
  if (udp_) udp_->stop();
  refusals_.reset();  // its last list stays in effect for a successor
}

void Worker::update_endpoints(const EndpointTable& before) {
  bool removed = false;
  bool limited = false;
  context_.snapshot()->endpoints->each_difference(before, [&](const std::string&, const auto* old, const auto* current) {
    if (old != nullptr && (*old)->in_panic) --panics_;
    if (current != nullptr && (*current)->in_panic) ++panics_;
    removed = removed || current == nullptr;
    limited = limited || (current != nullptr && (*current)->connections_max != 0 && (old == nullptr || (*old)->connections_max == 0));
  });
  if (removed) context_.selector().prune();
  if (limited)  // other agents' HTTP connections must begin to take slots
    for (Connection* connection : connections_.all()) connection->recheck();
  if (reports_panics_) context_.metrics().families().panics.set(static_cast<double>(panics_));
}

// New connections report their service when they are admitted.
void Worker::report_services_in_use() {
  context_.loader().forget_reported();
  for (const Connection* connection : connections_.all()) connection->report_use();
  use_timer_.start_after(kUseReportInterval);
}

}  // namespace mesh::proxy
