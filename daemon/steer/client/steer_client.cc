#include "daemon/steer/client/steer_client.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>

#include "base/os/descriptor_channel.h"
#include "base/telemetry/log.h"
#include "net/loop/readable.h"
#include "net/socket/client_address.h"
#include "net/socket/sockets.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

using Link = SteerState::Link;

SteerClient::SteerClient(net::Loop& loop, Options options) : loop_(loop), options_(std::move(options)) {
  state_.socket_path = options_.socket_path;
  timer_ = std::make_unique<net::Timer>(loop_, [this] { on_timer(); });
}

SteerClient::~SteerClient() = default;

void SteerClient::hand_over(SteerSockets sockets) {
  CHECK(sockets.listeners.size() <= steer::kListenersMax);
  sockets_ = std::move(sockets);
  retry_.reset();
  // One message at a time: an answer that is on its way belongs to the one before, so begin anew.
  readable_.reset();
  connection_.reset();
  timer_->start_after(Duration::zero());
}

void SteerClient::request_client_table(const std::string& node_address) {
  if (requests_client_table_ && node_address_ == node_address) return;
  node_address_ = node_address;
  const bool is_first = !std::exchange(requests_client_table_, true);
  if (!sockets_) return;
  if (is_first) net::await_client_table(true);
  hand_over(*sockets_);
}

void SteerClient::request_client_routes() {
  if (std::exchange(requests_client_routes_, true) || requests_client_table_ || !sockets_) return;
  net::await_client_table(true);
  hand_over(*sockets_);
}

Result<UniqueFd> connect_to_helper(const std::string& path) {
  if (path.empty() || path.size() > net::kUnixPathBytesMax) return error(Code::Invalid, "the path '{}' is empty or too long", path);
  UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd) return io_error("socket", errno);
  const net::SocketName name = net::to_socket_name(net::UnixPath{path});
  if (::connect(fd.get(), name.get(), name.size) != 0) {
    if (errno == ENOENT || errno == ECONNREFUSED) return error(Code::Unavailable, "meshd-steer is not running ({})", path);
    return io_error(fmt::format("meshd-steer at {}", path), errno);
  }
  // Only root or this very user may receive the listeners.
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || (peer.uid != 0 && peer.uid != geteuid()))
    return error(Code::Denied, "{} belongs to user {}, not to root", path, peer.uid);
  return fd;
}

Status SteerClient::connect() {
  MESH_TRY(fd, connect_to_helper(options_.socket_path));
  MESH_TRY(readable, net::Readable::watch(loop_, fd.get(), [this] { on_readable(); }));
  connection_ = std::move(fd);
  readable_ = std::move(readable);
  input_.clear();
  received_.clear();
  return {};
}

Status SteerClient::send() {
  steer::HandOver message;
  message.listeners = static_cast<std::uint32_t>(sockets_->listeners.size());
  message.dns_udp = sockets_->dns_udp.has_value();
  message.dns_tcp = sockets_->dns_tcp.has_value();
  message.egress = true;
  message.client_addresses = requests_client_table_;
  message.client_routes = requests_client_routes_;
  message.node_address = node_address_;
  message.senders = static_cast<bool>(options_.on_senders);
  message.ipv6_port = sockets_->ipv6_port;
  std::vector<int> descriptors = sockets_->listeners;
  if (sockets_->dns_udp) descriptors.push_back(*sockets_->dns_udp);
  if (sockets_->dns_tcp) descriptors.push_back(*sockets_->dns_tcp);
  MESH_TRY_STATUS(send_frame(connection_.get(), steer::frame_of(message), descriptors));
  timer_->start_after(kSteerAnswerMax);
  state_.link = Link::Waiting;  // not worth telling: the answer comes at once
  return {};
}

void SteerClient::on_readable() {
  if (Status read = read_some(); !read.ok())
    lost(state_.link == Link::Waiting ? Link::Refused : Link::NoHelper, read.error());
}

// An error means that the connection is of no more use.
Status SteerClient::read_some() {
  MESH_TRY(received, receive_some(connection_.get(), input_, received_, steer::kDescriptorsMax));
  if (received == Received::End) {
    if (state_.link != Link::Waiting) return error(Code::Unavailable, "meshd-steer has exited");
    return error(Code::Denied, "meshd-steer closed the connection: user {} is not allowed, or the releases differ", geteuid());
  }
  for (;;) {
    if (steer::is_egress_report(input_)) {
      MESH_TRY(report, steer::take_egress_report(input_));
      if (!report) return {};
      if (options_.on_egress) options_.on_egress(*report);
      continue;
    }
    MESH_TRY(answer, steer::take_answer(input_));
    if (!answer) return {};
    on_answer(std::move(*answer));
  }
}

void SteerClient::on_answer(steer::Answer answer) {
  retry_.reset();
  std::vector<UniqueFd> received = std::exchange(received_, {});
  if (requests_client_table_) {
    const bool sent = answer.client_table && !received.empty();
    const Status mapped = net::set_client_table(sent ? received.back().get() : -1);
    if (sent) received.pop_back();
    if (!mapped.ok()) answer.client_failure = mapped.error().message;
    if (!sent && answer.client_failure.empty()) answer.client_failure = "the running version of meshd-steer does not support it";
    if (!answer.client_failure.empty() && answer.client_failure != state_.answer.client_failure)
      LOG_WARN("applications cannot see the addresses of their clients", {"cause", answer.client_failure});
  } else if (requests_client_routes_) {
    net::await_client_table(false);
  }
  if (options_.on_senders) {
    const auto first = received.end() - (answer.senders && received.size() >= steer::kSenderDescriptors ? steer::kSenderDescriptors : 0);
    options_.on_senders({std::make_move_iterator(first), std::make_move_iterator(received.end())});
    received.erase(first, received.end());
  }
  if (answer.mode == steer::Mode::SkLookup && answer.fault == steer::Fault::None && answer.client_failure.empty()) timer_->stop();
  else timer_->start_after(kSteerAgainAfter);
  if (answer.dns_answers && received.size() == 1 && options_.on_dns_answers) options_.on_dns_answers(std::move(received.front()));
  state_.link = Link::Answered;
  state_.failure.clear();
  state_.answer = std::move(answer);
  report_change();
}

void SteerClient::lost(Link link, const Error& cause) {
  readable_.reset();
  connection_.reset();
  if (requests_client_table_ || requests_client_routes_) net::await_client_table(false);
  timer_->start_after(retry_.next());
  state_.link = link;
  state_.failure = cause.message;
  report_change();
}

void SteerClient::on_timer() {
  if (connection_ && state_.link == Link::Waiting) return lost(Link::NoHelper, error(Code::Timeout, "meshd-steer does not respond"));
  if (!sockets_) return;
  Status status = connection_ ? Status() : connect();
  if (status.ok()) status = send();
  if (!status.ok()) lost(Link::NoHelper, status.error());
}

void SteerClient::report_change() {
  if (told_ == state_) return;
  told_ = state_;
  const Steering now = decide_steering(state_);
  if (now.reason != logged_) {
    logged_ = now.reason;
    if (now.hint.empty()) LOG_INFO("steering", {"mode", steering_mode_name(now.mode)}, {"reason", now.reason});
    else LOG_WARN("steering", {"mode", steering_mode_name(now.mode)}, {"reason", now.reason}, {"try", now.hint});
  }
  if (options_.on_change) options_.on_change(state_);
}

}  // namespace mesh::daemon
