#include "agent/proxy/auth/caller.h"

#include <fmt/format.h>

#include "net/socket/tcp.h"

namespace mesh::proxy {

CallerFacts SocketCallerProof::ask(const net::Stream& accepted, const net::Endpoint&) const {
  const auto credentials = accepted.peer_credentials();
  return credentials ? CallerFacts{.uid = credentials->uid, .pid = credentials->pid} : CallerFacts{};
}

Caller caller_of(const ProxySnapshot& snapshot, const CallerFacts& facts, const CgroupNow& now) {
  const ProcessRules::Match match = snapshot.processes->match(facts, now);
  const auto named = [](const std::string* service) { return service == nullptr ? std::string() : *service; };
  return {match.service == nullptr ? CallerName::of_node(snapshot.node_name) : CallerName::of_service(*match.service), named(match.rival), named(match.unsure)};
}

std::string why_no_service(const ProxySnapshot& snapshot, const CallerFacts& facts, const CgroupNow& now) {
  const std::string near = snapshot.processes->near_miss(facts, now);
  return near.empty() ? near : fmt::format("the caller ({}) matches no service: {}", describe(facts), near);
}

bool may_use_bind(const ProxySnapshot& snapshot, const CallerName& source, const std::string& owner) {
  return source == owner || (source.is_local_node() && !snapshot.processes->guards(owner));
}

std::string describe(const CallerFacts& facts) {
  std::string text = facts.uid ? fmt::format("uid {}", *facts.uid) : std::string("an unknown user");
  if (facts.pid) text += fmt::format(", pid {}", *facts.pid);
  if (facts.cgroup) text += fmt::format(", cgroup {}", *facts.cgroup);
  return text;
}

}  // namespace mesh::proxy
