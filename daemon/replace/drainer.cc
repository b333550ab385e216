#include "daemon/replace/drainer.h"

#include <utility>

#include "agent/proxy/usage/api_meter.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"
#include "model/service/drain_evidence.h"

namespace mesh::daemon {

Drainer::Drainer(net::Loop& loop, Options options)
    : loop_(loop),
      options_(std::move(options)),
      started_(loop.now()),
      poll_timer_(loop, [this] { poll(); }),
      silence_timer_(loop,
                     [this] { fail_closed(error(Code::Timeout, "the main process does not respond")); }),
      drain_timer_(loop, [this] { stop("restart.drain_timeout has expired"); }) {
  poll_timer_.start_after({});
  silence_timer_.start_after(kPolicySilenceMax);
  drain_timer_.start_after(options_.timeout);
  if (options_.gateway != nullptr) options_.gateway->retire();
  options_.proxy.retire(
      loop.ref(),
      [this](std::vector<proxy::HandedConnection> connections) { queue({{}, std::move(connections)}); },
      [this] { on_empty(); });
  // Even if there are none, because the successor's datagrams wait for them.
  options_.proxy.take_udp(loop.ref(), [this](proxy::HandedUdp udp) { queue({{}, {}, std::move(udp)}); });
}

// Flows may have begun while the tunnels were closing.
void Drainer::on_empty() {
  options_.proxy.take_udp(loop_.ref(), [this](proxy::HandedUdp udp) {
    drained_ = true;
    udp.empty() ? flush() : queue({{}, {}, std::move(udp)});
  });
}

void Drainer::stop(std::string_view reason) {
  if (std::exchange(stopping_, true)) return;
  if (has_tunnels()) LOG_WARN("closing the tunnels that are still draining", {"why", reason});
  if (drained_) return;
  LOG_WARN("closing the connections that are still draining", {"why", reason},
           {"connections", options_.proxy.open_connections()});
  options_.proxy.retire_by(loop_.now() + seconds(1));
}

void Drainer::poll() {
  if (!options_.on_done) return;
  poll_timer_.start_after(kPolicyPollInterval);
  options_.policy.publish();
  if (main_ == nullptr) {
    if (const Status connected = connect(); !connected.ok()) return fail_closed(connected.error());
  }
  if (loop_.now() >= next_poll_) {
    model::RestartMessage request = model::restart_message(model::RestartKind::Poll);
    const std::size_t tunnels = has_tunnels() ? options_.gateway->draining_tunnels() : 0;
    request.sender = describe_this_process(options_.proxy.open_connections() + tunnels);
    request.sender.draining_for = loop_.now() - started_;
    request.policy_version = policy_version_;
    request.services = options_.policy.take_used_services();
    if (main_->send(encode(request)).ok()) next_poll_ = loop_.now() + kPolicyPollRetry;
  }
  flush();
}

// A main process that is replaced disconnects only after its successor listens, so there is no need to retry.
Status Drainer::connect() {
  MESH_TRY(socket, net::PacketSocket::connect(options_.socket_path));
  if (!socket->peer_is_trusted())
    return error(Code::Denied, "{} belongs to another user", options_.socket_path);
  main_ = std::move(socket);
  return main_->watch(loop_, [this] { on_readable(); });
}

void Drainer::on_readable() {
  for (;;) {
    const auto received = receive_restart_packet(*main_);
    if (!received.ok()) break;
    const auto& packet = *received;
    if (!packet) return flush();
    if (packet->message.kind == model::RestartKind::Stop)
      stop(packet->message.reason);
    else if (const Status applied = on_policy(*packet); !applied.ok())
      return fail_closed(applied.error());
  }
  main_.reset();
  next_poll_ = {};
  if (std::exchange(policy_version_, 0) != 0) poll_timer_.start_after({});
}

Status Drainer::on_policy(const RestartPacket& packet) {
  if (packet.message.kind != model::RestartKind::Policy)
    return error(Code::Unsupported, "the main process rejected the request: {}", packet.message.reason);
  if (packet.message.policy_version != policy_version_) {
    MESH_TRY(update, decode_memory_file<PolicyUpdate>(packet.attachment.get()));
    MESH_TRY_STATUS(options_.policy.apply(update));
    if (options_.gateway != nullptr) options_.gateway->update(options_.policy.catalog());
    policy_version_ = packet.message.policy_version;
  }
  next_poll_ = {};
  silence_timer_.start_after(kPolicySilenceMax);
  if (packet.message.wants_calls) report_calls();
  if (options_.on_registered) std::exchange(options_.on_registered, nullptr)(packet.message.processes);
  return {};
}

void Drainer::queue(Parcel contents) {
  auto parcel = pack(std::move(contents));
  if (parcel.ok())
    parcels_.push_back(std::move(*parcel));
  else
    LOG_ERROR("connections could not be passed to the main process", {"why", parcel.error()});
  flush();
}

// A parcel that cannot be sent waits for the next poll.
void Drainer::flush() {
  const Bytes message = encode(model::restart_message(model::RestartKind::Connections));
  while (main_ != nullptr && !parcels_.empty() && main_->send(message, parcels_.front().get()).ok())
    parcels_.pop_front();
  pass_quota_counts();
  if (!drained_ || !parcels_.empty() || options_.on_registered || !options_.on_done) return;
  if (has_tunnels() && !stopping_) return;
  LOG_INFO("the replaced process has finished draining", {"took", loop_.now() - started_});
  main_.reset();
  options_.policy.flush_traces(loop_.now() + seconds(1), std::exchange(options_.on_done, nullptr));
}

// This process no longer talks to the servers, so the main process reports for it.
void Drainer::pass_quota_counts() {
  proxy::ApiMeter& meter = options_.proxy.api_meter();
  while (main_ != nullptr) {
    const auto batch = meter.with_ledger([](proxy::QuotaLedger& ledger) { return ledger.next_batch(); });
    if (!batch) return;
    const Bytes message = encode(model::restart_message(model::RestartKind::QuotaCounts));
    const auto file = write_memory_file(encode(*batch));
    if (!file.ok() || !main_->send(message, file->get()).ok()) return;
    meter.with_ledger([this](proxy::QuotaLedger& ledger) { ledger.handed_over(loop_.now(), wall_now()); });
  }
}

// Without this report, the main process assumes that every connection here concerns the drain.
void Drainer::report_calls() {
  options_.proxy.watch_calls(loop_.ref(), [this](std::vector<model::CallActivity> workers) {
    if (main_ == nullptr) return;
    model::CallActivities calls{.workers = std::move(workers)};
    calls.workers.push_back({.unattributed = parcels_.size()});
    if (const auto file = write_memory_file(encode(calls)); file.ok())
      (void)main_->send(encode(model::restart_message(model::RestartKind::Calls)), file->get());
  });
}

void Drainer::fail_closed(const Error& reason) {
  if (!options_.on_done) return;
  LOG_WARN("the replaced process cannot follow policy changes and closes its connections", {"why", reason},
           {"connections", options_.proxy.open_connections()});
  std::exchange(options_.on_done, nullptr)();
}

}  // namespace mesh::daemon
