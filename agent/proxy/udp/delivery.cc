#include "agent/proxy/udp/delivery.h"

#include <array>

#include "base/hash.h"
#include "net/host/own_address.h"
#include "net/socket/flow_socket.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kUdpReportInterval = milliseconds(200);
constexpr Duration kUdpDropReportDelay = milliseconds(10);
constexpr Duration kUdpListenAgainDelay = milliseconds(100);
constexpr Duration kUdpResumeDelay = milliseconds(1);
constexpr Duration kUdpTargetAgeMax = seconds(1);
constexpr Duration kUdpLastReplyTime = milliseconds(100);

ReasonCode reason_of_loss(net::FlowSocket::Loss loss) {
  switch (loss) {
    case net::FlowSocket::Loss::Refused:
      return ReasonCode::ConnectRefused;
    case net::FlowSocket::Loss::Unreachable:
      return ReasonCode::HostUnreachable;
    case net::FlowSocket::Loss::TooLarge:
      return ReasonCode::MessageTooLarge;
    case net::FlowSocket::Loss::Overflow:
      break;
  }
  return ReasonCode::Overloaded;
}

}  // namespace

std::optional<EndReport> check_udp_port(const LocalInstance* instance, const std::string& port) {
  if (instance == nullptr)
    return EndReport{ReasonCode::InstanceUnknown, "no such instance of the service on this node", {}};
  const auto found = instance->udp.find(port);
  if (found == instance->udp.end())
    return EndReport{ReasonCode::PortUnknown, "the instance has no such UDP port", {}};
  if (!net::is_namespace_alias(found->second.ip)) return std::nullopt;
  return EndReport{ReasonCode::PortUnknown,
                   "UDP cannot reach a container's loopback address; make it listen on its own address",
                   {}};
}

EndReport udp_drop_report(ReasonCode reason) {
  if (reason == ReasonCode::ConnectRefused) return {reason, "nothing listens on the instance's UDP port", {}};
  if (reason == ReasonCode::Overloaded) return {reason, "the receiver does not keep up", {}};
  return {reason, "the destination agent could not deliver them", {}};
}

class UdpDelivery::Flow final : public UdpFlowTable::Flow, net::FlowSocket::Observer {
 public:
  Flow(UdpDelivery& owner, std::uint32_t id, UdpPorts::Lease port)
      : UdpFlowTable::Flow(owner.context_.sockets, owner.options_.caller),
        lease(std::move(port)),
        socket(owner.loop_, *this),
        owner_(owner),
        id_(id) {}
  ~Flow() override {
    owner_.context_.ports.park(lease, {is_used ? used_at() : MonoTime{}, is_evicted_}, owner_.loop_.now());
    owner_.context_.sweep_soon();
  }

  const UdpPorts::Lease lease;
  net::FlowSocket socket;
  bool shows_client = true;  // false from its resumption to its next datagram
  bool is_used = true;       // false from its resumption until there is a datagram or a reply

 private:
  void expire() override {
    is_evicted_ = true;
    owner_.flows_.erase(owner_.flows_.find(id_));
  }
  bool wants_datagrams() override {
    if (lease.gets_replies()) return true;
    if (owner_.listen_timer_.deadline() == kNever) owner_.listen_timer_.start_after(kUdpListenAgainDelay);
    return false;
  }
  void on_datagrams(std::span<const ByteView> datagrams) override {
    touch(true);
    is_used = true;
    owner_.send_replies(id_, datagrams);
  }
  void on_lost(net::FlowSocket::Loss loss, std::uint32_t count) override {
    owner_.drop(reason_of_loss(loss), count);
  }

  UdpDelivery& owner_;
  const std::uint32_t id_;
  bool is_evicted_ = false;
};

UdpDelivery::UdpDelivery(UdpContext& context, const LocalInstance& instance, Options options,
                         Observer& observer)
    : context_(context),
      loop_(context.worker.loop()),
      instance_(instance),
      options_(std::move(options)),
      observer_(observer),
      target_(instance.udp.at(options_.port)) {}

UdpDelivery::~UdpDelivery() = default;

// The first of the instance's addresses that has a socket.
std::optional<net::Address> UdpDelivery::find_target() const {
  const net::Address& first = instance_.udp.at(options_.port);
  const auto receiver_at = [&first](const net::IpAddress& ip) {
    return udp_receiver({ip, 0}, {ip, first.port});
  };
  const auto own = receiver_at(first.ip);
  if (own && instance_.client_ip && instance_.client_ip->at_any_address && options_.client.ip.is_v6()) {
    const auto ipv6 = receiver_at(net::ipv6_loopback());
    if (ipv6 && ipv6->uid == own->uid && ipv6->cgroup_id == own->cgroup_id)
      return net::Address{net::ipv6_loopback(), first.port};
  }
  if (const auto host = host_target(own)) return host;
  if (own) return first;
  for (const net::IpAddress& ip : instance_.more_addresses)
    if (receiver_at(ip)) return net::Address{ip, first.port};
  return std::nullopt;
}

// A direct client arrives at the host's address, and an application that serves only certain interfaces
// ignores loopback. `own` is the socket at the instance's first address.
std::optional<net::Address> UdpDelivery::host_target(const std::optional<net::SocketFacts>& own) const {
  const net::Address& first = instance_.udp.at(options_.port);
  const net::IpAddress& node = instance_.ranges_ip;
  if (!first.ip.is_loopback() || node.is_any() || node.is_loopback() || (own && !own->wildcard)) return {};
  if (instance_.client_ip && node.is_v6()) return {};
  const auto socket = udp_receiver({node, 0}, {node, first.port});
  if (!socket || !socket->wildcard) return {};
  if (own && (socket->uid != own->uid || socket->cgroup_id != own->cgroup_id)) return {};
  // If the node's address is a secondary one, replies come from the interface's primary address.
  const auto ip = net::source_towards(node);
  if (!ip.ok()) return {};
  // Without the BPF hooks, the placeholder's route alone determines where replies come from.
  if (instance_.client_ip && !net::has_client_table()) {
    const auto source = net::source_towards(net::kUnknownClientV4);
    if (!source.ok() || *source != *ip) return {};
  }
  return net::Address{*ip, first.port};
}

// An application may start late or bind again, and ignore the wrong address without an error.
void UdpDelivery::update_target() {
  if (is_stale_ || loop_.now() < target_expires_) return;
  const auto found = find_target();
  if (!found) return;
  target_expires_ = loop_.now() + kUdpTargetAgeMax;
  if (std::exchange(target_, *found) != *found) flows_.clear();
}

// Unlike a TCP connection, a flow would reach whichever process binds the port next.
void UdpDelivery::check_instance() {
  const ProxySnapshot& snapshot = *context_.worker.snapshot();
  if (is_stale_ || checked_ == snapshot.instances) return;
  checked_ = snapshot.instances;
  const LocalInstance* now = find_instance(snapshot, instance_.id, instance_.service);
  is_stale_ = check_udp_port(now, options_.port).has_value();
  if (is_stale_) {
    flows_.clear();
    return go_away(loop_.now());
  }
  if (*now == instance_) return;
  const LocalInstance before = std::exchange(instance_, *now);
  // The client is determined when a tunnel opens, so this setting needs a new tunnel.
  if (before.client_ip.has_value() != now->client_ip.has_value()) {
    instance_.client_ip = before.client_ip;
    go_away(loop_.now() + context_.worker.limits().udp_reply_wait);
  }
  target_expires_ = {};
  if (before.udp.at(options_.port) == now->udp.at(options_.port) && before.ranges_ip == now->ranges_ip)
    return;
  target_ = now->udp.at(options_.port);
  flows_.clear();
}

bool UdpDelivery::write(ByteView data) {
  input_.append(data);
  return deliver();
}

// Returns false if complete frames remain.
bool UdpDelivery::deliver() {
  check_instance();
  ByteView rest = input_;
  bool blocked = context_.ports.is_awaited() || (instance_.client_ip && net::is_client_table_awaited());
  if (!blocked) update_target();
  while (!blocked) {
    std::array<ByteView, net::kFlowSendBatchMax> run;
    std::size_t count = 0;
    std::uint32_t id = 0;
    for (ByteView next = rest; count < run.size(); rest = next) {
      const auto frame = take_udp_frame(next);
      if (!frame || (count != 0 && (frame->kind != UdpFrame::Kind::Datagram || frame->value != id))) break;
      if (frame->kind == UdpFrame::Kind::Name) take_name(*frame);
      if (frame->kind != UdpFrame::Kind::Datagram) continue;
      id = frame->value;
      run[count++] = frame->payload;
    }
    if (count == 0) break;
    std::span<const ByteView> left(run.data(), count);
    blocked = !deliver_run(id, left);
    if (blocked) rest = ByteView(input_).substr(left.front().data() - input_.data() - kUdpFrameHeaderBytes);
  }
  consume_udp_bytes(input_, input_.size() - rest.size());
  if (blocked) resume_timer_.start_after(kUdpResumeDelay);
  report_within(kUdpReportInterval);  // also while blocked, or the source would think that the host is silent
  return !blocked;
}

// Sends or drops datagrams of one flow, and removes them from the span. False: the rest must wait.
bool UdpDelivery::deliver_run(std::uint32_t id, std::span<const ByteView>& datagrams) {
  const auto total = static_cast<std::uint32_t>(datagrams.size());
  Flow* flow = flow_for(id, total);
  while (flow != nullptr && !datagrams.empty()) {
    const std::size_t size = datagrams.front().size();
    if (!pacer_.take(size) &&
        !pacer_.measure_and_take(size, udp_receiver(flow->lease.record().local, target_), loop_.now())) {
      if (!pacer_.is_overloaded(has_replies_)) return false;
      drop(ReasonCode::Overloaded, static_cast<std::uint32_t>(datagrams.size()));
      break;
    }
    std::size_t count = 1;
    while (count < datagrams.size() && pacer_.take(datagrams[count].size())) ++count;
    flow->socket.send(datagrams.first(count));
    delivered_at_ = loop_.now();
    note_traffic();
    count_taken(datagrams.first(count));
    datagrams = datagrams.subspan(count);
  }
  count_taken(datagrams);
  return true;
}

// Null if the datagrams were dropped.
UdpDelivery::Flow* UdpDelivery::flow_for(std::uint32_t id, std::uint32_t datagrams) {
  if (is_stale_) {
    drop(ReasonCode::InstanceUnknown, datagrams);
    return nullptr;
  }
  const auto found = flows_.find(id);
  if (Flow* flow = found != flows_.end() ? found->second.get() : resume_flow(id)) {
    flow->touch(false);
    flow->is_used = true;
    flow->lease.take_replies();
    flow->socket.resume();
    // Not earlier, because the programs of 0.4.0's helper forget the application's socket until it receives.
    if (const auto client = std::exchange(flow->shows_client, true) ? std::nullopt : shown())
      net::show_datagram_client(flow->lease.socket(), target_, *client);
    return flow;
  }
  auto lease = context_.ports.open({{}, target_, key_of(id), options_.source, instance_.service}, shown());
  const Result<Flow*> flow = lease.ok() ? add_flow(id, std::move(*lease)) : Result<Flow*>(lease.error());
  if (flow.ok()) return *flow;
  if (options_.meter) options_.meter->dropped({ReasonCode::HostUnreachable, flow.error().message, {}}, 0);
  drop(ReasonCode::HostUnreachable, datagrams);
  return nullptr;
}

// The flow resumes immediately, because its application may send before its client does.
void UdpDelivery::take_name(const UdpFrame& frame) {
  if (frame.payload.size() != kUdpNameBytes || is_stale_) return;
  named_ = {frame.value, read_be64(frame.payload)};
  if (const auto found = flows_.find(frame.value); found != flows_.end()) {
    if (found->second->lease.record().key.name == named_.second) return;
    flows_.erase(found);
  }
  (void)resume_flow(frame.value);
}

std::optional<net::ShownAddresses> UdpDelivery::shown() const {
  if (!instance_.client_ip) return std::nullopt;
  return shown_addresses(*instance_.client_ip, target_.ip, options_.client);
}

// The source chooses only the name, so it cannot resume the flow of another caller or host.
UdpFlowKey UdpDelivery::key_of(std::uint32_t id) const {
  const auto client = shown();
  const std::string owner =
      fmt::format("{}\n{}\n{}\n{}\n{}\n{}", options_.source, options_.source_node_id, instance_.service,
                  instance_.id, target_.to_string(), client ? client->client.to_string() : std::string());
  return {xxh3_64(owner), named_.first == id ? named_.second : 0};
}

Result<UdpDelivery::Flow*> UdpDelivery::add_flow(std::uint32_t id, UdpPorts::Lease lease) {
  auto flow = std::make_unique<Flow>(*this, id, std::move(lease));
  MESH_TRY_STATUS(flow->socket.open(flow->lease.socket(), flow->lease.overflowed()));
  return flows_.emplace(id, std::move(flow)).first->second.get();
}

UdpDelivery::Flow* UdpDelivery::resume_flow(std::uint32_t id) {
  auto lease = context_.ports.resume(key_of(id));
  if (!lease) return nullptr;
  const Result<Flow*> flow = add_flow(id, std::move(*lease));
  if (!flow.ok()) return nullptr;
  (*flow)->shows_client = false;
  (*flow)->is_used = !net::readable_sockets(std::array{(*flow)->lease.socket()}).empty();
  if (!(*flow)->is_used) (*flow)->touch(true);  // so that it is replaced before a flow that awaits a reply
  return *flow;
}

// The tunnel that took a flow's replies may have ended.
void UdpDelivery::listen_again() {
  for (const auto& [id, flow] : flows_) flow->socket.resume();
}

void UdpDelivery::note_traffic() {
  context_.worker.note_call(
      {model::CallKind::Datagram, instance_.id, options_.source, options_.source_node_id});
}

void UdpDelivery::count_taken(std::span<const ByteView> datagrams) {
  taken_ += static_cast<std::uint32_t>(datagrams.size());
  if (options_.meter == nullptr) return;
  for (const ByteView datagram : datagrams) options_.meter->sent(datagram.size());
}

void UdpDelivery::send_replies(std::uint32_t id, std::span<const ByteView> datagrams) {
  has_replies_ = true;
  note_traffic();
  if (observer_.is_congested())
    return drop(ReasonCode::Overloaded, static_cast<std::uint32_t>(datagrams.size()));
  Bytes frames;
  for (const ByteView datagram : datagrams) {
    append_udp_frame(frames, {UdpFrame::Kind::Datagram, id, datagram});
    if (options_.meter) options_.meter->replied(datagram.size());
  }
  observer_.on_frames(frames);
}

void UdpDelivery::drop(ReasonCode reason, std::uint32_t count) {
  drops_[reason] += count;
  report_within(kUdpDropReportDelay);
}

void UdpDelivery::resume() {
  if (!deliver()) return;
  if (closing_) return close();
  observer_.on_caught_up();
}

void UdpDelivery::go_away(MonoTime latest) {
  stays_until_ = std::min(stays_until_, latest);
  goes_away_ = true;
  report_within({});
}

// A source that names its flows has already waited for their replies.
void UdpDelivery::close() {
  closing_ = true;
  if (resume_timer_.deadline() != kNever) return;
  const MonoTime now = loop_.now();
  const MonoTime awaited = std::min<MonoTime>(delivered_at_ + context_.worker.limits().udp_reply_wait,
                                              now + kUdpOlderPeerReplyWait);
  const MonoTime due = named_.second != 0 ? now : std::min(awaited, stays_until_);
  close_timer_.start_at(std::max<MonoTime>(due, now + kUdpLastReplyTime));
}

// Later replies wait in the parked ports.
void UdpDelivery::finish() {
  flows_.clear();
  goes_away_ = false;
  report();
  observer_.on_closed();
}

void UdpDelivery::abandon(const EndReport& report) {
  std::uint64_t count = 0;
  ByteView rest = input_;
  while (const auto frame = take_udp_frame(rest))
    if (frame->kind == UdpFrame::Kind::Datagram) ++count;
  if (count != 0 && options_.meter) options_.meter->dropped(report, count);
}

void UdpDelivery::report_within(Duration time) {
  if (loop_.now() + time < report_timer_.deadline()) report_timer_.start_after(time);
}

void UdpDelivery::report() {
  report_timer_.stop();
  if (drops_.contains(ReasonCode::ConnectRefused)) target_expires_ = {};
  Bytes frames;
  for (const auto& [reason, count] : std::exchange(drops_, {})) {
    const auto code = static_cast<char>(reason);
    append_udp_frame(frames, {UdpFrame::Kind::Dropped, count, ByteView(&code, 1)});
    if (options_.meter) options_.meter->dropped(udp_drop_report(reason), count);
  }
  if (taken_ != 0 && options_.meter) options_.meter->succeeded();
  append_udp_frame(frames, {UdpFrame::Kind::Received, std::exchange(taken_, 0)});
  if (std::exchange(goes_away_, false)) {
    const auto left = std::max<std::int64_t>((stays_until_ - loop_.now()) / milliseconds(1), 1);
    append_udp_frame(frames, {UdpFrame::Kind::GoAway, static_cast<std::uint32_t>(left)});
  }
  observer_.on_frames(frames);
}

}  // namespace mesh::proxy
