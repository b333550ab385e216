#include "daemon/steer/service.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/clock.h"
#include "base/os/descriptor_channel.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"
#include "daemon/steer/loopback_address.h"
#include "net/socket/socket_access.h"
#include "net/socket/sockets.h"

namespace mesh::steer {

namespace {

constexpr int kBacklog = 16;

// Everybody may knock; SO_PEERCRED says who is let in.
constexpr mode_t kSocketMode = 0666;

Result<UniqueFd> listen_at(const std::string& path) {
  if (path.empty() || path.size() > net::kUnixPathBytesMax)
    return error(Code::Invalid, "the socket's path '{}' is empty or longer than {} bytes", path, net::kUnixPathBytesMax);
  const net::SocketName name = net::to_socket_name(net::UnixPath{path});
  UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd) return io_error("socket", errno);
  if (::bind(fd.get(), name.get(), name.size) != 0) {
    if (errno != EADDRINUSE) return net::socket_error(fmt::format("{}: bind (check that the directory exists and is writable)", path), errno);
    if (helper_answers(path)) return error(Code::Conflict, "another meshd-steer is listening on {}; stop it first", path);
    net::unlink_socket(path);
    if (::bind(fd.get(), name.get(), name.size) != 0) return net::socket_error(path, errno);
  }
  if (::chmod(path.c_str(), kSocketMode) != 0 || ::listen(fd.get(), kBacklog) != 0) return net::socket_error(path, errno);
  return fd;
}

}  // namespace

bool helper_answers(const std::string& socket_path) {
  if (socket_path.size() > net::kUnixPathBytesMax) return false;
  const net::SocketName name = net::to_socket_name(net::UnixPath{socket_path});
  const UniqueFd probe(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return probe && ::connect(probe.get(), name.get(), name.size) == 0;
}

Result<std::unique_ptr<Service>> Service::open(Options options, Backend& backend) {
  std::unique_ptr<Service> service(new Service(std::move(options), backend));
  if (service->options_.listening) {
    service->listener_ = std::move(service->options_.listening);
    return service;
  }
  MESH_TRY(fd, listen_at(service->options_.socket_path));
  service->listener_ = std::move(fd);
  service->own_path_ = true;
  return service;
}

Service::~Service() {
  if (own_path_) ::unlink(options_.socket_path.c_str());
}

Status Service::serve(int stop) {
  follow_addresses();
  udp_drops_seen_ = backend_.udp_drops();
  for (;;) {
    // poll(2) passes over -1.
    std::vector<pollfd> wanted{{stop, POLLIN, 0}, {listener_.get(), POLLIN, 0}, {options_.captures == nullptr ? -1 : options_.captures->descriptor(), POLLIN, 0},
                               {tables_.descriptor(), POLLIN, 0}, {addresses_.descriptor(), POLLIN, 0}};
    const std::size_t first_client = wanted.size();
    for (const Client& client : clients_) wanted.push_back({client.fd.get(), POLLIN, 0});
    if (::poll(wanted.data(), wanted.size(), poll_time_ms()) < 0 && errno != EINTR) return io_error("poll", errno);
    if (wanted[0].revents != 0) return {};
    if (wanted[2].revents != 0) options_.captures->on_readable();
    if (wanted[3].revents != 0 && tables_.changed()) restore_nftables();
    if (wanted[4].revents != 0 && addresses_.changed()) follow_addresses();
    const MonoTime now = mono_now();
    std::vector<Client> left;
    for (std::size_t n = 0; n < clients_.size(); ++n) {
      Client& client = clients_[n];
      Status served = wanted[first_client + n].revents != 0 ? serve_client(client) : Status();
      if (served.ok() && client.deadline <= now) served = error(Code::Timeout, "timed out waiting for a complete message");
      if (client.finished) continue;
      if (served.ok()) left.push_back(std::move(client));
      else LOG_INFO("client disconnected", {"cause", served.error()});
    }
    clients_ = std::move(left);
    if (options_.captures != nullptr && options_.captures->look(now)) tell_egress();
    if (options_.captures != nullptr && now >= next_udp_look_ && look_at_udp_drops(now)) tell_egress();
    direct_.expire(now);
    if (wanted[1].revents != 0) accept_one();
  }
}

// Many firewalls run `nft flush ruleset` when they reload.
void Service::restore_nftables() {
  const bool restored = backend_.restore_nftables();
  if (options_.captures == nullptr) return;
  options_.captures->restore_nftables();
  if (restored) options_.captures->retry();
}

void Service::follow_addresses() const {
  backend_.restore_client_routes();
  const Status updated = options_.loopback_address ? update_loopback_address() : remove_loopback_address();
  if (!updated.ok()) LOG_WARN("mesh names may not resolve while this host has only IPv6 addresses", {"cause", updated.error()});
}

void Service::accept_one() {
  UniqueFd fd(::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  if (!fd || !allowed(fd.get())) return;
  if (clients_.size() >= kClientsMax) {
    LOG_WARN("too many clients", {"most", kClientsMax});
    return;
  }
  clients_.push_back({.fd = std::move(fd), .deadline = mono_now() + kFrameTimeMax});
}

bool Service::allowed(int fd) const {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return false;
  if (peer.uid == 0 || peer.uid == options_.user) return true;
  LOG_WARN("rejected an unauthorized client", {"uid", peer.uid}, {"allowed", options_.user});
  return false;
}

// An error ends the client.
Status Service::serve_client(Client& client) {
  MESH_TRY(received, receive_some(client.fd.get(), client.input, client.descriptors, kDescriptorsMax));
  if (received == Received::Nothing) return {};
  if (received == Received::End) return error(Code::Cancelled, "the client closed the connection");
  if (client.deadline == kNever) client.deadline = mono_now() + kFrameTimeMax;
  if (client.input == counts_frame()) return send_counts(client);
  MESH_TRY(message, take_hand_over(client.input));
  if (!message) return {};
  // The next message is sent after this one's answer: its descriptors cannot be mixed with these.
  if (!client.input.empty()) return error(Code::Invalid, "the client sent more data before the response");
  client.deadline = kNever;
  return answer(client, *message);
}

Status Service::answer(Client& client, const HandOver& message) {
  (void)look_at_udp_drops(mono_now());  // new nftables rules reset their counter
  const Backend::Outcome outcome = backend_.hand_over(message, std::exchange(client.descriptors, {}));
  udp_drops_seen_ = backend_.udp_drops();
  if (options_.captures != nullptr) options_.captures->retry();
  const Answer& answer = outcome.answer;
  LOG_INFO("received the agent's listeners", {"mode", enum_text(answer.mode)}, {"listeners", answer.listeners}, {"dns_udp", answer.dns_udp},
           {"dns_tcp", answer.dns_tcp}, {"fault", enum_text(answer.fault)}, {"message", answer.message});
  std::vector<int> descriptors;
  if (answer.dns_answers) descriptors.push_back(outcome.dns_answers.get());
  descriptors.insert(descriptors.end(), outcome.senders.begin(), outcome.senders.end());
  if (answer.client_table) descriptors.push_back(outcome.client_table.get());
  MESH_TRY_STATUS(send_frame(client.fd.get(), frame_of(answer), descriptors));
  client.reports = message.egress;
  if (!client.reports || options_.captures == nullptr) return {};
  EgressReport known = report();
  known.fresh.clear();
  return send_frame(client.fd.get(), frame_of(std::move(known)), {});
}

Status Service::send_counts(Client& client) {
  if (options_.captures == nullptr || client.descriptors.size() != 1) return error(Code::Invalid, "the request for counts has no message");
  // Only a memory file has seals, and reading it cannot block.
  const int file = client.descriptors.front().get();
  struct stat status {};
  if (::fcntl(file, F_GET_SEALS) < 0 || ::fstat(file, &status) != 0 || static_cast<std::size_t>(status.st_size) > kCountsRequestBytesMax)
    return error(Code::Invalid, "the request for counts is not a memory file of at most {} bytes", kCountsRequestBytesMax);
  Bytes body(static_cast<std::size_t>(status.st_size), '\0');
  if (::pread(file, body.data(), body.size(), 0) != status.st_size) return error(Code::Invalid, "cannot read the request for counts");
  MESH_TRY(request, decode<agent::CountsRequest>(body));
  MESH_TRY(response, daemon::write_memory_file(encode(direct_.respond(request, options_.captures->capture(), backend_, mono_now()))));
  MESH_TRY_STATUS(send_frame(client.fd.get(), counts_frame(), std::array{response.get()}));
  client.finished = true;
  return {};
}

EgressReport Service::report() const {
  EgressReport all = options_.captures->egress_report();
  all.udp_drops = udp_drops_;
  all.udp_drops_recent = udp_drops_recent_until_ != kNever;
  return all;
}

// Returns whether the report has changed.
bool Service::look_at_udp_drops(MonoTime now) {
  next_udp_look_ = now + kUdpDropsLookEvery;
  const UdpDrops seen = backend_.udp_drops();
  const UdpDrops before = udp_drops_;
  udp_drops_.refused += seen.refused - std::min(seen.refused, udp_drops_seen_.refused);
  udp_drops_.lost += seen.lost - std::min(seen.lost, udp_drops_seen_.lost);
  udp_drops_.foreign += seen.foreign - std::min(seen.foreign, udp_drops_seen_.foreign);
  udp_drops_.misdirected += seen.misdirected - std::min(seen.misdirected, udp_drops_seen_.misdirected);
  udp_drops_seen_ = seen;
  if (udp_drops_ == before && now < udp_drops_recent_until_) return false;
  udp_drops_recent_until_ = udp_drops_ == before ? kNever : now + kUdpDropsRecent;
  return true;
}

// Who does not read is hung up on.
void Service::tell_egress() {
  const Bytes frame = frame_of(report());
  std::erase_if(clients_, [&](const Client& client) { return client.reports && !send_frame(client.fd.get(), frame, {}).ok(); });
}

int Service::poll_time_ms() const {
  MonoTime first = options_.captures == nullptr ? kNever : std::min(options_.captures->next_look(), next_udp_look_);
  for (const Client& client : clients_) first = std::min(first, client.deadline);
  if (first == kNever) return -1;
  const auto wait = std::chrono::ceil<std::chrono::milliseconds>(first - mono_now()).count();
  return static_cast<int>(std::clamp<std::int64_t>(wait, 0, 60'000));
}

}  // namespace mesh::steer
