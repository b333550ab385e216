#include "agent/proxy/tcp/relay.h"

#include <algorithm>

#include "agent/proxy/limits/proxy_limits.h"
#include "agent/proxy/telemetry/turn_meter.h"
#include "agent/proxy/transport/preface.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

MESH_MESSAGE_TABLE(RelayState, MESH_RELAY_STATE_FIELDS)

namespace {

net::StreamOptions leg_options(std::shared_ptr<net::StreamShare> share) {
  return {.high_mark_bytes = kRelayHighMarkBytes,
          .low_mark_bytes = kRelayLowMarkBytes,
          .queue_bytes_max = kRelayQueueBytesMax,
          .write_stall_max = kRelayStallMax,
          .share = std::move(share)};
}

}  // namespace

Relay::Relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination,
             const RelayOptions& options, OnEnd on_end)
    : idle_time_(options.idle_time), half_close_time_(options.half_close_time), on_end_(std::move(on_end)) {
  source_.stream = std::move(source);
  destination_.stream = std::move(destination);
  source_.stream->set_options(leg_options(options.share));
  destination_.stream->set_options(leg_options(options.share));
  source_.counter = options.to_destination;
  destination_.counter = options.to_source;
  pools_source_ = options.pools_source;
  turns_ = options.turns;
}

Relay::~Relay() = default;

void Relay::start(const RelayStart& start) {
  source_.prepare(*this, destination_);
  destination_.prepare(*this, source_);
  source_.count(start.destination_has + start.for_destination.size());
  destination_.count(start.for_source.size());
  if (!start.for_destination.empty()) destination_.stream->write(start.for_destination);
  if (start.websocket) going_away_ = std::make_unique<GoingAway>();
  if (!start.for_source.empty()) write(source_, start.for_source);
  if (turns_ != nullptr) {
    const MonoTime now = source_.stream->loop().turn_began();
    const MonoTime sent_at = start.from_source_at == MonoTime{} ? now : start.from_source_at;
    if (!start.from_source.empty()) turns_->on_client(start.from_source, sent_at);
    if (start.source_ended) turns_->on_client_end(sent_at);  // the dial's time does not show that it gave up
    if (!start.for_source.empty()) turns_->on_server(start.for_source, now);
  }
  source_reset_ = start.source_reset;
  source_.ended = start.source_ended || source_reset_;
  if (source_.ended) note_leaving(source_);
  if (source_.ended && !source_reset_) destination_.stream->shutdown_write();
  read_on();
}

// The streams know of their own ends; that of the opposite leg may have come with nothing left to pass it on.
void Relay::go_on(const RelayState& before) {
  source_.prepare(*this, destination_);
  destination_.prepare(*this, source_);
  source_.bytes = before.sent;
  destination_.bytes = before.received;
  source_.ended = before.source_ended;
  destination_.ended = before.destination_ended;
  if (before.frames) going_away_ = std::make_unique<GoingAway>(*before.frames);
  read_on();
}

std::optional<std::pair<UniqueFd, UniqueFd>> Relay::hand_over(RelayState& state) {
  if (source_.stream->failed() || destination_.stream->failed()) return std::nullopt;
  on_end_ = nullptr;
  net::HandedStream source = source_.stream->hand_over();
  net::HandedStream destination = destination_.stream->hand_over();
  state = {std::move(source.state), std::move(destination.state), source_.bytes, destination_.bytes,
           source_.ended, destination_.ended, idle_time_, half_close_time_};
  if (going_away_) state.frames = going_away_->place();
  return std::pair(std::move(source.socket), std::move(destination.socket));
}

void Relay::read_on() {
  source_.read_on();
  destination_.read_on();
  watch_ended_leg();
}

// False: it has enough for now.
bool Relay::write(Leg& to, ByteView data) {
  if (going_away_ == nullptr || &to != &source_) return to.stream->write(data);
  const GoingAway::Passing passing = going_away_->pass(data);
  const ByteView pieces[] = {passing.data, passing.close};
  return passing.data.empty() || to.stream->write(pieces);
}

// If the end marker is all that remains of the stream, the ready byte shares its packet.
void Relay::shutdown_write(Leg& to) {
  if (pools_source_ && &to == &source_ && source_.ended && destination_.flushed())
    ready_sent_ = static_cast<net::TlsStream&>(*to.stream).shutdown_write_and_send(kReadyForStream);
  if (!ready_sent_) to.stream->shutdown_write();
}

void Relay::go_away() {
  if (going_away_ == nullptr || !on_end_ || destination_.ended) return;
  if (const ByteView close = going_away_->leave(); !close.empty()) source_.stream->write(close);
}

void Relay::reset() {
  on_end_ = nullptr;
  for (Leg* leg : {&source_, &destination_}) {
    if (leg->stream) leg->stream->reset();
    leg->stream.reset();
  }
}

std::size_t Relay::queued_bytes() const {
  return source_.stream == nullptr ? 0 : source_.stream->queued_bytes() + destination_.stream->queued_bytes();
}

// ---- a leg ----

void Relay::Leg::prepare(Relay& owner, Leg& opposite) {
  relay = &owner;
  other = &opposite;
  stream->set_observer(this);
  net::set_on_close(stream->descriptor(), net::OnClose::Reset);
}

void Relay::Leg::read_on() {
  if (!ended && !other->stream->above_high_mark()) stream->resume_reading();
}

void Relay::Leg::on_data(ByteView data) {
  count(data.size());
  if (TurnMeter* const turns = relay->turns_) {
    const MonoTime now = stream->loop().turn_began();  // the read has cached it
    this == &relay->source_ ? turns->on_client(data, now) : turns->on_server(data, now);
  }
  if (!relay->write(*other, data)) stream->pause_reading();
}

void Relay::Leg::count(std::size_t read) {
  bytes += read;
  relay->last_read_ = this;
  counter.add(read);
}

void Relay::Leg::on_end() {
  ended = true;
  relay->note_leaving(*this);
  relay->shutdown_write(*other);
  relay->watch_ended_leg();
  relay->check_end();
}

void Relay::Leg::on_writable() { other->read_on(); }

void Relay::Leg::on_write_closed() {
  write_closed = true;
  relay->check_end();
}

void Relay::Leg::on_failed(const Error&) { relay->leg_failed(*this); }

// ---- both ----

void Relay::note_leaving(const Leg& leg) {
  if (turns_ != nullptr) {
    const MonoTime now = leg.stream->loop().turn_began();
    &leg == &source_ ? turns_->on_client_end(now) : turns_->on_close(now);
  }
  if (&leg == &source_ && destination_.bytes == 0 && left_unanswered_at_ == kNever)
    left_unanswered_at_ = leg.stream->loop().now();
}

// A stream that has nothing queued may be closed: its end was asked for, and the kernel sends it with the close.
void Relay::check_end() {
  if (!source_.ended || !destination_.ended || !source_.flushed() || !destination_.flushed()) return;
  if (source_reset_) return leg_failed(source_);
  for (const Leg* leg : {&source_, &destination_}) net::set_on_close(leg->stream->descriptor(), net::OnClose::End);
  end(model::ReasonCode::Connected);
}

// Nobody reads a leg behind its end, so its reset would go unnoticed for as long as the other side is silent.
void Relay::watch_ended_leg() {
  if (source_.ended == destination_.ended) return ended_leg_timer_.reset();
  ended_leg_timer_ = std::make_unique<net::Timer>(source_.stream->loop(), [this] { look_at_ended_leg(); });
  ended_leg_timer_->start_after(kEndedLegPause);
}

// What it sent before its end reaches the other side first, however slowly that reads.
void Relay::look_at_ended_leg() {
  if (!on_end_) return;  // over, or handed over
  const Leg& leg = source_.ended ? source_ : destination_;
  const bool over = (source_reset_ || net::is_broken(leg.stream->descriptor())) && leg.other->flushed() && net::is_delivered(leg.other->stream->descriptor());
  if (over) return leg_failed(leg);
  ended_leg_timer_->start_after(kEndedLegPause);
}

void Relay::leg_failed(const Leg& leg) {
  if (leg.stream->host_lost()) return reset_and_end(model::ReasonCode::HostLost);
  note_leaving(leg);
  reset_and_end(&leg == &source_ ? model::ReasonCode::ResetBySource : model::ReasonCode::ResetByDestination);
}

// ---- silence ----

Relay::Progress Relay::progress() const {
  return {source_.bytes + destination_.bytes, queued_bytes(), (source_.ended ? 1 : 0) + (destination_.ended ? 1 : 0)};
}

Duration Relay::visit(MonoTime now) {
  if (const Progress progress_now = progress(); progress_now != seen_) {
    seen_ = progress_now;
    silent_since_ = now;
  }
  if (const auto over = silent_for(now - silent_since_)) reset_and_end(*over);
  Duration shorter = Duration::max();
  for (const Duration limit : {idle_time_, half_close_time_})
    if (limit > Duration{}) shorter = std::min(shorter, limit);
  return shorter / 8;
}

std::optional<model::ReasonCode> Relay::silent_for(Duration time) const {
  if (idle_time_ > Duration{} && time >= idle_time_) return model::ReasonCode::IdleTimeout;
  const bool half_closed = source_.ended != destination_.ended;
  if (half_closed && half_close_time_ > Duration{} && time >= half_close_time_) return model::ReasonCode::HalfCloseTimeout;
  return std::nullopt;
}

// ---- the end ----

void Relay::reset_and_end(model::ReasonCode reason) {
  source_.stream->reset();
  destination_.stream->reset();
  end(reason);
}

void Relay::end(model::ReasonCode reason) {
  OnEnd fn = std::exchange(on_end_, nullptr);
  if (fn) fn(reason);
  source_.stream.reset();
  destination_.stream.reset();
}

}  // namespace mesh::proxy
