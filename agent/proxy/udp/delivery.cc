#include "agent/proxy/udp/delivery.h"

#include <array>

#include "net/host/own_address.h"
#include "net/socket/flow_socket.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kUdpReportInterval = milliseconds(200);
constexpr Duration kUdpDropReportDelay = milliseconds(10);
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
  Flow(UdpDelivery& owner, std::uint32_t id)
      : UdpFlowTable::Flow(owner.context_.sockets, owner.options_.caller),
        socket(owner.loop_, *this),
        owner_(owner),
        id_(id) {}

  net::FlowSocket socket;

 private:
  void expire() override { owner_.flows_.erase(owner_.flows_.find(id_)); }
  void on_datagrams(std::span<const ByteView> datagrams) override {
    touch(true);
    owner_.send_replies(id_, datagrams);
  }
  void on_lost(net::FlowSocket::Loss loss, std::uint32_t count) override {
    owner_.drop(reason_of_loss(loss), count);
  }

  UdpDelivery& owner_;
  const std::uint32_t id_;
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
  if (is_stale_) return go_away();
  if (*now == instance_) return;
  const LocalInstance before = std::exchange(instance_, *now);
  // The client is determined when a tunnel opens, so this setting needs a new tunnel.
  if (before.client_ip.has_value() != now->client_ip.has_value()) {
    instance_.client_ip = before.client_ip;
    go_away();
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
  bool blocked = instance_.client_ip && net::is_client_table_awaited();
  if (!blocked) update_target();
  while (!blocked) {
    std::array<ByteView, net::kFlowSendBatchMax> run;
    std::size_t count = 0;
    std::uint32_t id = 0;
    for (ByteView next = rest; count < run.size(); rest = next) {
      const auto frame = take_udp_frame(next);
      if (!frame || (count != 0 && (frame->kind != UdpFrame::Kind::Datagram || frame->value != id))) break;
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
        !pacer_.measure_and_take(size, udp_receiver(flow->socket.local(), target_), loop_.now())) {
      if (!pacer_.is_overloaded(has_replies_)) return false;
      drop(ReasonCode::Overloaded, static_cast<std::uint32_t>(datagrams.size()));
      break;
    }
    std::size_t count = 1;
    while (count < datagrams.size() && pacer_.take(datagrams[count].size())) ++count;
    flow->socket.send(datagrams.first(count));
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
  if (const auto found = flows_.find(id); found != flows_.end()) {
    found->second->touch(false);
    return found->second.get();
  }
  auto flow = std::make_unique<Flow>(*this, id);
  std::optional<net::ShownAddresses> shown;
  if (instance_.client_ip) shown = shown_addresses(*instance_.client_ip, target_.ip, options_.client);
  auto socket = net::connect_datagram_socket(target_, shown);
  const Status opened = socket.ok() ? flow->socket.open(std::move(*socket)) : Status(socket.error());
  if (opened.ok()) return flows_.emplace(id, std::move(flow)).first->second.get();
  if (options_.meter) options_.meter->dropped({ReasonCode::HostUnreachable, opened.error().message, {}}, 0);
  drop(ReasonCode::HostUnreachable, datagrams);
  return nullptr;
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

void UdpDelivery::go_away() {
  goes_away_ = true;
  report_within({});
}

void UdpDelivery::close() {
  closing_ = true;
  if (resume_timer_.deadline() == kNever) close_timer_.start_after(kUdpLastReplyTime);
}

void UdpDelivery::abandon(const EndReport& report) {
  std::uint64_t count = 0;
  for (ByteView rest = input_; take_udp_frame(rest);) ++count;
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
  if (std::exchange(goes_away_, false)) append_udp_frame(frames, {UdpFrame::Kind::GoAway});
  observer_.on_frames(frames);
}

}  // namespace mesh::proxy
