#include "agent/proxy/udp/tunnel.h"

#include <algorithm>

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/balancing/unproven.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/udp/router.h"
#include "net/socket/tcp_limits.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Whether the target's host has another address now.
bool has_moved(const UdpTarget& target, const ProxySnapshot& snapshot) {
  const auto known = find_endpoints(snapshot, target.service);
  if (known == nullptr) return false;
  const MeshEndpoint& dialed = *target.candidate.endpoint;
  for (const auto& [port, endpoints] : known->udp_ports) {
    const auto now = std::ranges::find(endpoints, dialed.node_id, &MeshEndpoint::node_id);
    if (now != endpoints.end()) return !dialed.local && now->mesh != dialed.mesh;
  }
  return false;
}

}  // namespace

std::string UdpTarget::key() const {
  const MeshEndpoint* at = candidate.endpoint.get();
  return fmt::format("{}{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}\n{}", source, user,
                     sender.ip.is_loopback() ? std::string() : sender.ip.to_string(), called, service, port,
                     at == nullptr ? std::string_view() : std::string_view(at->node_id.text()),
                     at == nullptr ? std::string_view() : std::string_view(at->instance_id),
                     at == nullptr || at->local ? std::string() : at->mesh.to_string(), relies_on_checks);
}

UdpTunnel::UdpTunnel(ConnectionTable& table, UdpRouter& router, UdpTarget target, Numbers numbers,
                     MonoTime not_before)
    : Connection(table, Direction::Outbound),
      router_(router),
      target_(std::move(target)),
      key_(target_.key()),
      numbers_(numbers),
      meter_(table.udp().meters.of(
          {Direction::Outbound, target_.source, target_.service, target_.candidate.endpoint})),
      began_(not_before),
      timer_(worker_.loop(), [this] { on_timer(); }),
      silence_timer_(worker_.loop(), [this] { on_silence(); }),
      batch_timer_(worker_.loop(), [this] { write_queue(); }) {}

UdpTunnel::~UdpTunnel() = default;

// Never finishes, so that the first datagram is queued and then counted like the others.
void UdpTunnel::start() {
  source_ = target_.source;
  admitted_ = admit(target_.called, target_.user);  // this also retains target_.among
  destination_ = target_.service;
  timer_.start_at(began_);
}

void UdpTunnel::on_timer() {
  if (open_ && !closing_) return wind_down();
  if (open_ || dial_ || wait_) return cut({ReasonCode::Draining, "the tunnel did not close in time", {}});
  if (!admitted_.ok()) return fail({ReasonCode::Overloaded, admitted_.error().message, {}}, false);
  table_.tell_if_ending(*this);
  timer_.start_at(closing_ ? worker_.loop().now() + kUdpClosingTimeMax : kNever);
  dial();
}

// ---- setup ----

void UdpTunnel::dial() {
  began_ = worker_.loop().now();
  if (target_.candidate.endpoint != nullptr)
    return target_.candidate.endpoint->local ? dial_local() : dial_remote();
  if (!is_loaded(*worker_.snapshot(), destination_)) return await(destination_, ServiceWait::For::Instances);
  reroute({ReasonCode::NoHealthyInstance, "no instance accepts them", {}});
  finish({});
}

void UdpTunnel::await(const std::string& service, ServiceWait::For what) {
  auto done = [this](std::optional<EndReport> failure) {
    wait_.reset();
    failure ? fail(std::move(*failure), false) : dial();
  };
  wait_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::set{service}, std::move(done),
                                        what, worker_.limits().silence_timeout);
}

void UdpTunnel::dial_local() {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const LocalInstance* instance =
      find_instance(snapshot, target_.candidate.endpoint->instance_id, destination_.text());
  if (auto fault = check_udp_port(instance, target_.port)) return fail(std::move(*fault), true);
  const model::Decision decision = decide(instance->id, instance);
  if (!decision.allowed) return fail({decision.reason, "denied by this host's policy", decision.rule}, false);
  if (instance->unproven && target_.relies_on_checks) return fail(unproven_instance(), true);
  UdpDelivery::Options options{target_.port, target_.caller(),
                               local_client(snapshot, target_.sender, std::nullopt), nullptr, source_.text()};
  delivery_ = std::make_unique<UdpDelivery>(table_.udp(), *instance, std::move(options),
                                            static_cast<UdpDelivery::Observer&>(*this));
  opened();
}

void UdpTunnel::dial_remote() {
  const MeshEndpoint& endpoint = *target_.candidate.endpoint;
  HostTarget host =
      target_for(*worker_.snapshot(), source_, destination_, endpoint.mesh, endpoint.node_id.text());
  host.alpn = kMeshTcpAlpn;
  host.deadline = began_ + worker_.limits().silence_timeout;
  host.attempt_time = target_.is_last ? Duration::max() : worker_.limits().attempt_time;
  host.party = party_.name();
  if (host.identity == nullptr && worker_.loader().expects_certificate(source_.text(), began_))
    return await(source_.text(), ServiceWait::For::Certificate);
  if (host.identity == nullptr || host.trust == nullptr)
    return fail({ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", source_), {}}, false);
  Preface preface;
  preface.udp_instance = endpoint.instance_id;
  preface.port = target_.port;
  preface.relies_on_checks = target_.relies_on_checks;
  preface.source_address = target_.sender.to_string();
  dial_ = std::make_unique<RemoteDial>(worker_, source_, std::move(host), std::move(preface),
                                       static_cast<DialObserver&>(*this));
  if (target_.is_last) silence_timer_.start_after(worker_.limits().attempt_time);
}

void UdpTunnel::on_dial_done(std::unique_ptr<net::ByteStream> stream, ByteView rest) {
  auto fault = take_peer(dial_->trust(), dial_->peer());
  worker_.loop().destroy_later(std::move(dial_));
  if (fault) return fail(std::move(*fault), true);
  stream_ = std::move(stream);
  stream_->set_options({.high_mark_bytes = kUdpChunkBytes,
                        .low_mark_bytes = kUdpChunkBytes / 4,
                        .write_stall_max = kRelayStallMax,
                        .share = worker_.share_of(party_)});
  stream_->set_observer(this);
  stream_->resume_reading();
  opened();
  if (!rest.empty()) on_data(rest);
}

void UdpTunnel::on_dial_failed(DialFailure failure) {
  if (failure.in_handshake) worker_.metrics().handshake_failed(Direction::Outbound, failure.reason);
  const bool denied =
      failure.reason == ReasonCode::DeniedByIntention || failure.reason == ReasonCode::DeniedByDefault ||
      failure.reason == ReasonCode::TokenRequired || failure.reason == ReasonCode::DeniedByAuthorizer;
  fail({failure.reason, std::move(failure.text), std::move(failure.rule),
        target_.candidate.endpoint->instance_id},
       !denied && !failure.overloaded_here);
}

void UdpTunnel::opened() {
  const MonoTime now = worker_.loop().now();
  open_ = true;
  silent_rounds_ = 0;
  target_.among->connected(target_.candidate.use, now - began_, now);
  ByteView rest = queue_;
  while (const auto frame = take_udp_frame(rest))
    if (frame->kind == UdpFrame::Kind::Datagram) meter_->sent(frame->payload.size());
  router_.on_opened(*this);
  silence_timer_.stop();
  timer_.start_after(closing_ ? kUdpClosingTimeMax : kUdpIdleTimeout);
  write_queue();
}

// ---- failures ----

void UdpTunnel::fail(EndReport report, bool try_others) {
  router_.delay(key_, worker_.loop().now());
  if (!try_others) router_.forget_interruption(*this);
  if (unconfirmed_ == 0) {  // it was only to resume flows, so no application has noticed
    if (try_others) router_.avoid(key_);
    return finish({ReasonCode::Draining, std::move(report.text), {}});
  }
  if (try_others) {
    blame(report);
    reroute(report);
  }
  finish(std::move(report));
}

// Flows prefer other instances from now on.
void UdpTunnel::blame(const EndReport& report) {
  router_.avoid(key_);
  worker_.metrics().attempt_failed(destination_, report.reason);
  if (has_moved(target_, *worker_.snapshot())) return;
  if (target_.among->failed(target_.candidate.use, {}, worker_.loop().now()))
    worker_.report_ejection(destination_, target_.candidate.endpoint->instance_id, "unreachable", report);
}

// REQUIRES that the tunnel never opened.
void UdpTunnel::reroute(const EndReport& report) {
  router_.detach(*this);
  const Bytes queue = queue_;
  consume(queue_.size());
  unconfirmed_ = 0;
  ByteView rest = queue;
  while (const auto frame = take_udp_frame(rest)) {
    if (frame->kind == UdpFrame::Kind::Datagram && !router_.resend(frame->value, frame->payload, serial()))
      meter_->dropped(report);
  }
  router_.flush();
}

void UdpTunnel::on_silence() {
  const EndReport report{ReasonCode::HostTimeout, "the destination agent does not respond", {}};
  // The reset also discards what the kernel would still retransmit.
  if (++silent_rounds_ > kUdpSilentRoundsMax) return open_ ? cut(report) : fail(report, true);
  if (unconfirmed_ != 0) {
    meter_->dropped(report, 0);
    blame(report);
  }
  silence_timer_.start_after(kUdpRetryInterval);
}

void UdpTunnel::on_end() {
  closed_ ? finish({}) : cut({ReasonCode::ResetByDestination, "the destination agent closed the tunnel", {}});
}

void UdpTunnel::on_failed(const Error& error) {
  cut({stream_->host_lost() ? ReasonCode::HostLost : ReasonCode::ResetByDestination, error.message, {}});
}

// ---- datagrams ----

bool UdpTunnel::reserve(std::size_t bytes) {
  Places& chunks = router_.chunks();
  while (queue_.size() - written_ + bytes > (kUdpFreeChunks + chunks_) * kUdpChunkBytes) {
    const std::string caller = target_.caller();
    if (kUdpFreeChunks + chunks_ >= kUdpTunnelChunksMax || chunks.of(caller) >= kUdpCallerChunksMax ||
        !chunks.take(caller, kUdpChunksMax))
      return false;
    ++chunks_;
  }
  return true;
}

// Moving the rest only after a quarter has left keeps the cost linear.
void UdpTunnel::consume(std::size_t bytes) {
  written_ += bytes;
  if (written_ * 4 >= queue_.size()) consume_udp_bytes(queue_, std::exchange(written_, 0));
  const std::size_t needed = (queue_.size() - written_) / kUdpChunkBytes;
  if (chunks_ > needed) router_.chunks().leave(target_.caller(), std::exchange(chunks_, needed) - needed);
}

bool UdpTunnel::name(UdpFlowId flow) {
  if (named_ == flow.name) return true;
  if (!reserve(kUdpFrameHeaderBytes + kUdpNameBytes)) return false;
  named_ = flow.name;
  Bytes payload;
  append_be64(payload, flow.name);
  append_udp_frame(queue_, {UdpFrame::Kind::Name, flow.number, payload});
  return true;
}

void UdpTunnel::send(UdpFlowId flow, ByteView payload) {
  if (!name(flow) || !reserve(kUdpFrameHeaderBytes + payload.size()))
    return meter_->dropped({ReasonCode::Overloaded, "the queue to the destination is full", {}});
  append_udp_frame(queue_, {UdpFrame::Kind::Datagram, flow.number, payload});
  ++unconfirmed_;
  sent_bytes_ += payload.size();
  if (open_) meter_->sent(payload.size());
}

// Nothing waits for a datagram that gets no reply, so a fast one-way stream shares records and system calls.
void UdpTunnel::flush() {
  const MonoTime due = written_at_ + kUdpBatchTime;
  if (!stream_ || has_replies_ || worker_.loop().now() >= due || queue_.size() >= kUdpChunkBytes)
    return write_queue();
  if (batch_timer_.deadline() == kNever) batch_timer_.start_at(due);
}

void UdpTunnel::write_queue() {
  if (!open_ || closed_) return;
  written_at_ = worker_.loop().now();
  batch_timer_.stop();
  if (!closing_) timer_.start_after(kUdpIdleTimeout);
  if (unconfirmed_ != 0 && stream_ && silence_timer_.deadline() == kNever)
    silence_timer_.start_after(worker_.limits().attempt_time);
  while (!paused_ && written_ < queue_.size()) {
    const ByteView piece = ByteView(queue_).substr(written_, kUdpChunkBytes);
    if (unconfirmed_ != 0) sent_at_ = written_at_;
    paused_ = !(stream_ ? stream_->write(piece) : delivery_->write(piece));
    consume(piece.size());
  }
  if (!closing_ || !queue_.empty()) return;
  const MonoTime due = std::min<MonoTime>(replies_until_, sent_at_ + worker_.limits().udp_reply_wait);
  timer_.start_at(std::max(due, written_at_) + kUdpClosingTimeMax);
  if (written_at_ < due) return batch_timer_.start_at(due);
  closed_ = true;
  stream_ ? stream_->shutdown_write() : delivery_->close();
}

void UdpTunnel::on_caught_up() {
  paused_ = false;
  write_queue();
}

void UdpTunnel::on_data(ByteView data) {
  input_.append(data);
  ByteView rest = input_;
  while (const auto frame = take_udp_frame(rest)) take(*frame);
  consume_udp_bytes(input_, input_.size() - rest.size());
  silent_rounds_ = 0;
  const MonoTime due = worker_.loop().now() + worker_.limits().attempt_time;
  silence_timer_.start_at(unconfirmed_ == 0 || !stream_ ? kNever : due);
  if (!closing_) timer_.start_after(kUdpIdleTimeout);
}

void UdpTunnel::take(const UdpFrame& frame) {
  const MonoTime now = worker_.loop().now();
  if (frame.kind == UdpFrame::Kind::Datagram) {
    has_replies_ = true;
    received_bytes_ += frame.payload.size();
    if (router_.reply(frame.value, frame.payload, lineage())) return meter_->replied(frame.payload.size());
    meter_->dropped({ReasonCode::ResetBySource, "a reply could not be returned to its sender", {}});
  } else if (frame.kind == UdpFrame::Kind::Received && frame.value != 0) {
    unconfirmed_ -= std::min<std::uint64_t>(unconfirmed_, frame.value);
    meter_->succeeded();
    if (target_.candidate.use.ejected() && now - refused_at_ >= kUdpRetryInterval)
      target_.among->connected(target_.candidate.use, {}, now);
  } else if (frame.kind == UdpFrame::Kind::Dropped && !frame.payload.empty()) {
    const EndReport report =
        udp_drop_report(model::reason_code_of(static_cast<std::uint8_t>(frame.payload.front())));
    meter_->dropped(report, frame.value);
    if (report.reason != ReasonCode::ConnectRefused && report.reason != ReasonCode::HostUnreachable) return;
    refused_at_ = now;
    blame(report);
  } else if (frame.kind == UdpFrame::Kind::GoAway) {
    if (!closing_) router_.on_interrupted(*this);
    close_by(now + (frame.value == 0 ? kUdpOlderPeerReplyWait : Duration(milliseconds(frame.value))));
  }
}

// ---- the end ----

void UdpTunnel::wind_down() { close_by(table_.udp_reply_deadline()); }

// Delivers what is queued, and waits for the last replies until `latest`.
void UdpTunnel::close_by(MonoTime latest) {
  replies_until_ = std::min(replies_until_, latest);
  if (std::exchange(closing_, true)) return write_queue();
  router_.delay(key_, began_);
  router_.detach(*this);
  timer_.start_after(open_ || dial_ || wait_ ? kUdpClosingTimeMax : Duration{});
  write_queue();
}

void UdpTunnel::describe(model::LiveConnection& out) const {
  out.from = target_.sender.to_string();
  out.to = target_.port;
  out.sent = sent_bytes_;
  out.received = received_bytes_;
}

void UdpTunnel::on_finish(const EndReport& report) {
  router_.delay(key_, began_);
  router_.detach(*this);
  if (open_ && !closing_) router_.on_interrupted(*this);
  if (unconfirmed_ != 0)
    meter_->dropped(report.reason == ReasonCode::Connected ? udp_drop_report(ReasonCode::Draining) : report,
                    unconfirmed_);
  if (stream_ && report.reason != ReasonCode::Connected) stream_->reset();
}

void UdpTunnel::release() {
  closed_ = true;
  consume(queue_.size() - written_);
  timer_.stop();
  silence_timer_.stop();
  batch_timer_.stop();
  wait_.reset();
  if (dial_) {
    dial_->cancel();
    worker_.loop().destroy_later(std::move(dial_));
  }
  stream_.reset();
  delivery_.reset();
  meter_.reset();
  target_.candidate = {};
}

}  // namespace mesh::proxy
