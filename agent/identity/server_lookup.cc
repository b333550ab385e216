#include "agent/identity/server_lookup.h"

#include <algorithm>
#include <optional>
#include <sstream>

#include "model/config/config.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kDiscoveryErrorBytesMax = 300;

// ProgramRun merges standard error into the output. This wrapper passes it on only if the command fails, so
// that a warning is never taken for a host name.
constexpr const char* kDiscoveryWrapper = R"sh(
exec 3>&1
errors=$("$@" 2>&1 >&3) || { printf 'exit status %s %s' "$?" "$errors"; exit 2; }
)sh";

std::uint16_t default_rpc_port(const std::vector<std::string>& known) {
  for (const std::string& server : known)
    if (const auto address = net::Address::parse(server); address.ok()) return address->port;
  return static_cast<std::uint16_t>(model::Config().ports.rpc);
}

void add_discovered(std::vector<std::string>& list, const net::Address& address) {
  std::string text = address.to_string();
  if (list.size() < kDiscoveredServersMax && std::find(list.begin(), list.end(), text) == list.end())
    list.push_back(std::move(text));
}

}  // namespace

ServerLookup::ServerLookup(net::Loop& loop, const DiscoverySources& sources, MonoTime deadline,
                           Killed& killed, OnDone on_done)
    : loop_(loop),
      killed_(killed),
      deadline_(deadline),
      rpc_port_(default_rpc_port(sources.known)),
      gossip_port_(sources.gossip_port),
      on_done_(std::move(on_done)),
      timer_(loop, [this] { finish(); }) {
  for (const std::string& name : sources.server_names) {
    if (const auto host = model::parse_join_host(name); host.ok())
      resolve(host->value, host->port != 0 ? host->port : rpc_port_, gossip_port_);
  }
  for (std::size_t i = 0; i < std::min(sources.join.size(), model::kJoinSourcesMax); ++i) {
    const auto source = model::parse_join_source(sources.join[i]);
    if (!source.ok()) {
      found_.errors.push_back("join: " + source.error().message);
    } else if (source->kind == model::JoinSource::Kind::Host) {
      resolve_entry(*source);
    } else {
      run_command(*source);
    }
  }
  timer_.start_at(pending_.empty() ? loop_.now() : deadline_);
}

void ServerLookup::resolve_entry(const model::JoinSource& host) {
  resolve(host.value, rpc_port_, host.port != 0 ? host.port : gossip_port_);
}

void ServerLookup::resolve(const std::string& host, std::uint16_t rpc_port, std::uint16_t gossip_port) {
  pending_.push_back(host);
  auto resolved = [this, host, rpc_port, gossip_port](const Result<std::vector<net::IpAddress>>& ips) {
    if (!ips.ok()) return source_done(host, ips.error());
    for (const net::IpAddress& ip : *ips) {
      add_discovered(found_.rpc, {ip, rpc_port});
      add_discovered(found_.gossip, {ip, gossip_port});
    }
    source_done(host, {});
  };
  lookups_.push_back(std::make_unique<net::Resolve>(loop_, host, deadline_, std::move(resolved)));
}

void ServerLookup::run_command(const model::JoinSource& source) {
  model::CheckDefinition command;
  command.args = {"/bin/sh", "-c", kDiscoveryWrapper, "sh"};
  if (source.kind == model::JoinSource::Kind::Exec) {
    command.args.insert(command.args.end(), {"/bin/sh", "-c", source.value});
  } else {
    command.args.insert(command.args.end(), {"discover", "-q", "addrs", source.value});
  }
  pending_.push_back(source.label());
  commands_.push_back(std::make_unique<ProgramRun>(loop_, command, deadline_, killed_, Status(),
                                                   [this, label = source.label()](const CheckResult& result) {
                                                     source_done(label, read_output(result));
                                                   }));
}

// Uses none of the output unless all of it is valid.
Status ServerLookup::read_output(const CheckResult& result) {
  if (result.status != model::CheckStatus::Passing) return Error(Code::Unavailable, result.output);
  const bool truncated = result.output.size() >= model::kCheckOutputMax;
  std::istringstream words(result.output);
  std::vector<model::JoinSource> hosts;
  for (std::string word; hosts.size() < kDiscoveredServersMax && words >> word;) {
    if (truncated && words.eof()) break;
    MESH_TRY(host, model::parse_join_host(word).context("unexpected output"));
    hosts.push_back(std::move(host));
  }
  if (hosts.empty()) return error(Code::NotFound, "the command printed no addresses");
  for (const model::JoinSource& host : hosts) resolve_entry(host);
  return {};
}

void ServerLookup::source_done(const std::string& label, const Status& status) {
  pending_.erase(std::find(pending_.begin(), pending_.end(), label));
  if (!status.ok()) {
    std::string reason = status.error().message.substr(0, kDiscoveryErrorBytesMax);
    std::replace_if(reason.begin(), reason.end(), [](unsigned char c) { return c < ' ' || c > '~'; }, ' ');
    found_.errors.push_back(fmt::format("{}: {}", label, reason));
  }
  if (pending_.empty()) timer_.start_after({});
}

void ServerLookup::finish() {
  lookups_.clear();
  commands_.clear();
  for (const std::string& label : pending_) found_.errors.push_back(label + ": timed out");
  on_done_(std::move(found_));
}

DiscoveredServers discover_servers(const DiscoverySources& sources, Duration timeout) {
  net::Loop loop("discovery");
  Killed killed;
  std::optional<DiscoveredServers> result;
  ServerLookup lookup(loop, sources, loop.now() + timeout, killed,
                      [&result](DiscoveredServers found) { result = std::move(found); });
  loop.run_until([&result] { return result.has_value(); }, timeout + seconds(1));
  return result.value_or(DiscoveredServers());
}

}  // namespace mesh::agent
