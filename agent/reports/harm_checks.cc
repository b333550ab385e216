#include "agent/reports/harm_checks.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>

#include "agent/doctor/findings.h"
#include "agent/doctor/look.h"
#include "base/os/file.h"
#include "net/host/resolv_conf.h"
#include "net/socket/sockets.h"

namespace mesh::agent {
namespace {

using doctor::Reachability;

constexpr Duration kListenerTestTimeout = seconds(3);

bool drops_large_packets(const doctor::PeerReachability& peer) {
  return peer.gossip_tcp == Reachability::Reachable && peer.large_packets == Reachability::NoResponse;
}

doctor::Findings test_mtu(doctor::ReachabilityTest first) {
  for (doctor::PeerReachability& peer : first.peers) peer.mesh_port = peer.rpc_port = peer.gateway_port = 0;
  doctor::ReachabilityTest second = first;
  doctor::test_reachability(first);
  if (std::ranges::none_of(first.peers, drops_large_packets)) return {};
  doctor::test_reachability(second);
  return mtu_findings(first, second, doctor::interface_with(first.bind));
}

bool has_local_nameserver() {
  const auto text = read_file(net::kResolvConf, net::kResolvConfBytesMax);
  return text.ok() && std::ranges::any_of(net::nameservers_of(*text), [](const std::string& server) {
           const auto ip = net::IpAddress::parse(server);
           return ip.ok() && ip->is_loopback();
         });
}

// Empty if it was not tested. A host that has never resolved mesh names sends none to a remote resolver.
std::optional<model::Finding> test_resolver(DoctorFacts facts, bool has_worked) {
  if (!has_worked && !has_local_nameserver()) return std::nullopt;
  (void)look_at_host(facts);
  for (model::Finding& finding : findings_of(facts))
    if (finding.check == "dns") return std::move(finding);
  return std::nullopt;
}

std::pair<ino_t, std::int64_t> resolver_file_version() {
  struct stat file{};
  if (stat(net::kResolvConf, &file) != 0) return {};
  return {file.st_ino, file.st_ctim.tv_sec * 1'000'000'000 + file.st_ctim.tv_nsec};
}

}  // namespace

doctor::Findings test_listeners(const std::map<net::Address, std::string>& gateways) {
  for (const auto& [address, gateway] : gateways) {
    const Reachability result = test_handshake(address);
    if (result != Reachability::NoResponse && result != Reachability::Rejected) continue;
    return {doctor::fault(
        {"firewall", gateway, {.service = gateway}},
        fmt::format("its calls have stopped, and even this host cannot connect to its listener at {}: {}",
                    address.to_string(), result == Reachability::NoResponse ? "no response" : "rejected"),
        fmt::format("allow TCP port {} in the firewall of this host", address.port))};
  }
  return {};
}

doctor::Findings mtu_findings(const doctor::ReachabilityTest& first, const doctor::ReachabilityTest& second,
                              std::string_view interface) {
  doctor::Findings out;
  for (std::size_t i = 0; i < first.peers.size(); ++i)
    if (drops_large_packets(first.peers[i]) && drops_large_packets(second.peers.at(i)))
      out.push_back(
          doctor::fault({"mtu", first.peers[i].name, {.node = first.peers[i].name}},
                        "small packets arrive, but large packets do not: probably an MTU black hole",
                        doctor::mtu_fix(interface)));
  return out;
}

// Without quick ACKs, Linux delays the handshake's last segment, and the reset overtakes it. An accepted
// connection would reach a TCP backend and count as a call.
Reachability test_handshake(const net::Address& listener) {
  const net::SocketName name = net::to_socket_name(listener);
  const UniqueFd fd(socket(name.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const int off = 0;
  const linger reset{1, 0};
  if (!fd || setsockopt(fd.get(), IPPROTO_TCP, TCP_QUICKACK, &off, sizeof off) != 0 ||
      setsockopt(fd.get(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset) != 0)
    return Reachability::NotTested;
  if (connect(fd.get(), name.get(), name.size) != 0 && errno != EINPROGRESS)
    return errno == ECONNREFUSED ? Reachability::Rejected : Reachability::NotTested;
  pollfd writable{fd.get(), POLLOUT, 0};
  const int ready = poll(&writable, 1, static_cast<int>(to_millis(kListenerTestTimeout)));
  if (ready <= 0) return ready == 0 ? Reachability::NoResponse : Reachability::NotTested;
  return (writable.revents & POLLERR) != 0 ? Reachability::Rejected : Reachability::Reachable;
}

HarmChecks::HarmChecks(net::Loop& loop, RecentCalls calls, Sources sources)
    : loop_(loop), calls_(std::move(calls)), sources_(std::move(sources)) {}

void HarmChecks::on_step(std::vector<model::PairCounts>& parts) {
  const Harm harm = calls_.update(parts, loop_.now());
  check_resolver(harm);
  check_hosts(harm);
  check_gateways(harm);
}

doctor::Findings HarmChecks::findings() const {
  doctor::Findings out = mtu_;
  if (resolver_.fault) out.push_back(*resolver_.fault);
  doctor::append(out, gateway_findings());
  return out;
}

// Many hosts do not use mesh names, so only a resolver that has worked can be at fault.
void HarmChecks::check_resolver(const Harm& harm) {
  if (resolver_.testing) return;
  const MonoTime now = loop_.now();
  const bool unused =
      resolver_.fault && now - *resolver_.worked > kRecentCallAge && harm.has_calls && !harm.has_errors;
  if (calls_.empty() || unused) resolver_ = {};
  if (calls_.empty()) return;
  const auto file = resolver_file_version();
  const bool changed = std::exchange(resolver_.file, file) != file;
  const bool suspected = harm.has_errors || harm.calls_stopped;
  const bool due = now >= resolver_.next_test && (resolver_.worked ? suspected : harm.has_calls);
  if (!changed && !due && !resolver_.fault) return;
  DoctorFacts all = sources_.facts();
  DoctorFacts facts;
  facts.steering = std::move(all.steering);
  facts.dns = std::move(all.dns);
  resolver_.testing = true;
  resolver_.next_test = now + (resolver_.worked ? kHarmRetestInterval : minutes(5));
  auto job = [asked = std::move(facts), worked = resolver_.worked.has_value()] {
    return test_resolver(asked, worked);
  };
  resolver_queue_.run(std::move(job), [this](std::optional<model::Finding> finding) {
    resolver_.testing = false;
    if (finding && finding->level == model::FindingLevel::Ok) {
      resolver_.worked = loop_.now();
      resolver_.next_test = std::min(resolver_.next_test, loop_.now() + kHarmRetestInterval);
      resolver_.fault.reset();
    } else if (finding && resolver_.worked && !std::exchange(resolver_.fault, std::move(finding))) {
      sources_.on_finding();
    }
  });
}

// A host with a finding is tested until it passes, because calls may have moved to other hosts.
void HarmChecks::check_hosts(const Harm& harm) {
  if (testing_hosts_ || (harm.hosts.empty() && mtu_.empty())) return;
  const MonoTime now = loop_.now();
  std::erase_if(tested_hosts_, [now](const auto& host) { return now - host.second >= kHarmRetestInterval; });
  std::set<std::string> hosts;
  for (const model::Finding& finding : mtu_) hosts.insert(finding.subject.node);
  for (const std::string& host : harm.hosts)
    if (hosts.size() < kHarmHostsMax && tested_hosts_.emplace(host, now).second) hosts.insert(host);
  if (hosts.empty()) return;
  testing_hosts_ = true;
  auto job = [test = sources_.network(hosts)] {
    return test.peers.empty() ? doctor::Findings() : test_mtu(test);
  };
  network_queue_.run(std::move(job), [this](doctor::Findings found) {
    testing_hosts_ = false;
    const bool grew = found.size() > mtu_.size();
    mtu_ = std::move(found);
    if (grew) sources_.on_finding();
  });
}

void HarmChecks::check_gateways(const Harm& harm) {
  if (testing_listeners_ || (harm.silent_sources.empty() && firewall_.empty())) return;
  const proxy::ProxySnapshotPtr snapshot = sources_.snapshot();
  if (snapshot == nullptr) return;
  std::map<net::Address, std::string> gateways;
  for (const proxy::ServiceBind& bind : *snapshot->binds) {
    if (bind.ingress == nullptr || bind.at.is_unix() || bind.socket != nullptr || !bind.conflict.empty())
      continue;
    if (harm.active_sources.contains(bind.owner) || gateways.size() == kHarmListenersMax) continue;
    const auto is_blocked = [&](const model::Finding& known) { return known.subject.service == bind.owner; };
    if (!harm.silent_sources.contains(bind.owner) && std::ranges::none_of(firewall_, is_blocked)) continue;
    net::Address address = bind.at.address();
    if (address.ip.is_any())
      address.ip =
          address.ip.is_v4() && !sources_.address.is_v4() ? net::IpAddress::loopback() : sources_.address;
    gateways.emplace(address, bind.owner);
  }
  if (gateways.empty()) return firewall_.clear();
  testing_listeners_ = true;
  listener_queue_.run([tested = std::move(gateways)] { return test_listeners(tested); },
                      [this](doctor::Findings found) {
                        testing_listeners_ = false;
                        const bool is_new = firewall_.empty() && !found.empty();
                        firewall_ = std::move(found);
                        if (is_new) sources_.on_finding();
                      });
}

}  // namespace mesh::agent
