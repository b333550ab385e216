// One round of server discovery: resolves DNS names and runs discovery commands, all concurrently.
//
// The results are only candidates. A server still has to present a certificate from the cluster's CA.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "agent/checks/program_run.h"
#include "base/function.h"
#include "model/config/join_source.h"
#include "net/loop/timer.h"
#include "net/socket/resolver.h"

namespace mesh::agent {

inline constexpr Duration kDiscoveryTimeout = seconds(20);
inline constexpr std::size_t kDiscoveredServersMax = 32;

struct DiscoverySources {
  std::vector<std::string> join{};          // from local configuration; a port is the gossip port
  std::vector<std::string> server_names{};  // from the join token, never commands; a port is the RPC port
  std::vector<std::string> known{};         // RPC addresses; the first supplies the default RPC port
  std::uint16_t gossip_port = 0;

  [[nodiscard]] bool empty() const { return join.empty() && server_names.empty(); }
};

struct DiscoveredServers {
  std::vector<std::string> rpc{};     // IP:PORT
  std::vector<std::string> gossip{};  // IP:PORT
  std::vector<std::string> errors{};  // "SOURCE: reason"
};

// Loop thread only. Destroying it cancels the lookups and kills the commands.
class ServerLookup {
 public:
  using OnDone = UniqueFunction<void(DiscoveredServers)>;

  // on_done runs once, by the deadline, and must not destroy this object. `killed` outlives it.
  ServerLookup(net::Loop& loop, const DiscoverySources& sources, MonoTime deadline, Killed& killed,
               OnDone on_done);

 private:
  void resolve(const std::string& host, std::uint16_t rpc_port, std::uint16_t gossip_port);
  void resolve_entry(const model::JoinSource& host);
  void run_command(const model::JoinSource& source);
  Status read_output(const CheckResult& result);
  void source_done(const std::string& label, const Status& status);
  void finish();

  net::Loop& loop_;
  Killed& killed_;
  MonoTime deadline_;
  std::uint16_t rpc_port_;
  std::uint16_t gossip_port_;
  OnDone on_done_;
  DiscoveredServers found_;
  std::vector<std::string> pending_;  // labels
  std::vector<std::unique_ptr<net::Resolve>> lookups_;
  std::vector<std::unique_ptr<ProgramRun>> commands_;
  net::Timer timer_;
};

// The blocking form, for `meshd join`.
[[nodiscard]] DiscoveredServers discover_servers(const DiscoverySources& sources, Duration timeout);

}  // namespace mesh::agent
