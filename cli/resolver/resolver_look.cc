#include "cli/resolver/resolver_look.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <resolv.h>
#include <unistd.h>

#include <memory>
#include <sstream>

#include "cli/program.h"
#include "cli/resolver/resolver_files.h"
#include "net/host/resolv_conf.h"
#include "net/host/resolv_source.h"

namespace mesh::cli {
namespace {

constexpr const char* kResolvedFolder = "/run/systemd/resolve";  // there since it ran

bool is_there(const char* path) { return access(path, F_OK) == 0; }

// "hosts: files resolve [!UNAVAIL=return] dns"
bool asks_resolved_first() {
  const std::string text = file_text("/etc/nsswitch.conf");
  const auto line = text.find("\nhosts:");
  if (line == text.npos || !is_there(kResolvedFolder)) return false;
  return text.substr(line + 1, text.find('\n', line + 1) - line).find(" resolve") != text.npos;
}

// "Global: 10.0.0.2 127.128.0.53", then a line for each link. `own`: what 'enable' has put there.
bool has_global_servers(const std::string& own) {
  if (!is_there(kResolvedFolder)) return false;
  const auto told = run_program("/usr/bin/resolvectl", {"dns"});
  if (!told.ok() || !told->out.starts_with("Global:")) return false;
  std::istringstream servers(told->out.substr(7, told->out.find('\n') - 7));
  for (std::string server; servers >> server;)
    if (own.find(fmt::format("DNS={}\n", server)) == own.npos) return true;
  return false;
}

}  // namespace

ResolverFacts look_at_resolver() {
  ResolverFacts facts;
  facts.text = file_text(net::kResolvConf);
  char target[4096];
  const ssize_t size = readlink(net::kResolvConf, target, sizeof target);
  if (size > 0) facts.target.assign(target, static_cast<std::size_t>(size));
  facts.past_the_file = asks_resolved_first();
  facts.global_servers = has_global_servers(file_text("/etc/systemd/resolved.conf.d/meshd.conf"));
  facts.network_manager = is_there("/run/NetworkManager");
  facts.network_manager_owns = facts.network_manager && net::network_manager_owns_resolv_conf();
  facts.dhclient = is_there("/etc/dhcp/dhclient-enter-hooks.d");
  return facts;
}

std::string resolve(const std::string& name, const std::string& expected) {
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(name.c_str(), nullptr, &wanted, &found) != 0) return {};
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> list(found, freeaddrinfo);
  const auto own = net::IpAddress::parse(expected);
  std::string first;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    char text[INET6_ADDRSTRLEN] = {};
    (void)getnameinfo(each->ai_addr, each->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST);
    if (const auto ip = net::IpAddress::parse(text); ip.ok() && own.ok() && *ip == *own) return expected;
    if (first.empty()) first = text;
  }
  return first;
}

bool answers(const net::Address& server, const std::string& domain) {
  const auto state = std::make_unique<struct __res_state>();
  if (!server.ip.is_v4() || res_ninit(state.get()) != 0) return false;
  state->nscount = 1;
  state->retrans = kAskSeconds;
  state->retry = 1;
  state->nsaddr_list[0] = {};
  state->nsaddr_list[0].sin_family = AF_INET;
  state->nsaddr_list[0].sin_port = htons(server.port);
  state->nsaddr_list[0].sin_addr.s_addr = htonl(server.ip.v4_value());
  unsigned char answer[NS_PACKETSZ];
  const int size = res_nquery(state.get(), domain.c_str(), ns_c_in, ns_t_soa, answer, sizeof answer);
  res_nclose(state.get());
  return size > 0;
}

}  // namespace mesh::cli
