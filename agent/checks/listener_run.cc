#include "agent/checks/listener_run.h"

#include "net/host/own_address.h"
#include "net/host/socket_owner.h"
#include "net/loop/loop.h"
#include "net/mesh_range.h"
#include "net/socket/unix_listener.h"

namespace mesh::agent {
namespace {

constexpr Duration kFullQueuePause = milliseconds(100);

// Timeout: the accept queue is full.
Status check_port_listener(std::string_view where) {
  constexpr std::string_view kUdp = "udp://";
  const bool udp = where.starts_with(kUdp);
  MESH_TRY(address, net::Address::parse(where.substr(udp ? kUdp.size() : 0)));
  // Otherwise a wildcard listener, or the agent's own, would stand in for the application.
  if (!net::is_assigned(address.ip) || net::is_mesh_address(address.ip))
    return error(Code::NotFound, "this host does not have that address");
  MESH_TRY(kernel, net::SocketOwner::open());
  const auto listener =
      udp ? kernel.sender_of({.client = address, .dialled = {address.ip, 0}}) : kernel.listener_at(address);
  if (!listener.ok() && listener.error().code == Code::NotFound)
    return error(Code::NotFound, "no process listens");
  if (!listener.ok()) return listener.error();
  if (listener->accept_queue_full) return error(Code::Timeout, "the application's accept queue is full");
  return {};
}

Status check_listener_at(const std::string& where) {
  if (!where.starts_with('/')) return check_port_listener(where);
  Status listens = net::check_unix_listener(where);
  if (listens.ok()) return listens;
  const std::string advice = net::agent_access_advice(where, listens.error());
  return advice.empty() ? listens : error(listens.error().code, "{}; {}", listens.error().message, advice);
}

}  // namespace

ListenerRun::ListenerRun(const RunParts& parts, OnDone on_done)
    : loop_(parts.loop),
      where_(parts.check.listener),
      allowed_(where_.starts_with('/') && parts.sockets.check_path
                   ? parts.sockets.check_path(parts.check.service_id, where_)
                   : Status()),
      deadline_(parts.deadline),
      on_done_(std::move(on_done)),
      timer_(loop_, [this] { look(); }) {
  timer_.start_after({});
}

void ListenerRun::look() {
  const Status listens = allowed_.ok() ? check_listener_at(where_) : allowed_;
  if (listens.ok()) return on_done_({model::CheckStatus::Passing, fmt::format("Listener {}: open", where_)});
  if (listens.error().code == Code::Timeout && loop_.now() + kFullQueuePause < deadline_)
    return timer_.start_after(kFullQueuePause);
  on_done_({model::CheckStatus::Critical, fmt::format("Listener {}: {}", where_, listens.error().message)});
}

}  // namespace mesh::agent
