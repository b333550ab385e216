// The load generator of fleet.py. It runs in one of two roles:
//
//   fleet_load hosts PLAN FOLDER TOKEN-FILE PROCESS PROCESSES   every PROCESSES-th host of the plan
//   fleet_load gossip PLAN FOLDER DATA-DIR ADDRESS...           the gossip of all of them, to these real
//   hosts
//
// It reads one command per line (see the two run() methods), and ends each response with a line of one dot.
// Commands name a host by its position in the plan. The network namespace must treat their addresses as
// local.
#include <fcntl.h>
#include <fmt/core.h>
#include <malloc.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <sstream>

#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "bench/fleet_host.h"
#include "bench/member_pool.h"
#include "model/cluster/gossip_keys.h"
#include "net/crypto/crypto.h"

namespace mesh::bench {
namespace {

constexpr std::size_t kStartingMax = 16;  // while the fleet is built; later starts are not paced
constexpr Duration kProgressTimeMax = minutes(2);
constexpr Duration kIdleTimeMax = hours(1);
constexpr Duration kPowerOnSpread = seconds(5);
constexpr Duration kRunawayPause = milliseconds(2);
constexpr Duration kExchangeInterval = seconds(150);  // as with 10,000 members

void end_response() {
  fmt::print(".\n");
  std::fflush(stdout);
}

class Hosts {
 public:
  Hosts(FleetParts& fleet, model::JoinTicket ticket, std::size_t process, std::size_t processes)
      : fleet_(fleet), ticket_(std::move(ticket)) {
    for (std::size_t n = process; n < fleet.plan.hosts().size(); n += processes)
      hosts_.try_emplace(n, fleet, fleet.plan.hosts()[n]);
  }

  Status run(const std::string& command, std::istream& arguments) {
    if (command == "health") return set_health(arguments);  // has no response, so that its rate is steady
    if (command == "join") {
      for (auto& [n, host] : hosts_) MESH_TRY_STATUS(host.join(ticket_));
    } else if (command == "register") {
      MESH_TRY_STATUS(register_all());
    } else if (command == "start") {
      MESH_TRY_STATUS(start_all());
    } else if (command == "power-off") {
      for (auto& [n, host] : hosts_) host.stop();
    } else if (command == "power-on") {
      power_on();
    } else if (command == "leave") {
      for (std::size_t n = 0; arguments >> n;) leave(n);
    } else if (command == "runaway") {
      start_runaway(arguments);
    } else if (command == "arrivals") {
      print_arrivals(arguments);
    } else if (command == "metrics") {
      print_metrics();
    } else {
      return error(Code::Invalid, "unknown command '{}'", command);
    }
    end_response();
    return status_;
  }

 private:
  template <class Done>
  Status wait(std::string_view what, Done done) {
    if (!fleet_.loop.run_until([&] { return !status_.ok() || done(); }, kProgressTimeMax))
      return error(Code::Timeout, "timed out while waiting for {}", what);
    return status_;
  }

  Status register_all() {
    for (auto& [n, host] : hosts_) {
      MESH_TRY_STATUS(wait("a registration", [this] { return registering_ < kStartingMax; }));
      ++registering_;
      host.register_services([this](const Status& status) {
        --registering_;
        if (!status.ok()) status_ = status;
      });
    }
    return wait("the last registration", [this] { return registering_ == 0; });
  }

  Status start_all() {
    std::vector<const SimulatedHost*> starting;
    const auto unfinished = [&starting] {
      std::erase_if(starting, [](const SimulatedHost* host) { return host->is_ready(); });
      return starting.size();
    };
    for (auto& [n, host] : hosts_) {
      MESH_TRY_STATUS(wait("a host to start", [&] { return unfinished() < kStartingMax; }));
      MESH_TRY_STATUS(host.start());
      starting.push_back(&host);
    }
    return wait("the last host to start", [&] { return unfinished() == 0; });
  }

  void power_on() {
    boots_.clear();
    for (auto& entry : hosts_) {
      const auto boot = [this, &host = entry.second] {
        if (Status started = host.start(); !started.ok()) status_ = std::move(started);
      };
      boots_.emplace_back(fleet_.loop, boot).start_after(fleet_.rng.between(Duration(0), kPowerOnSpread));
    }
  }

  // Repeats the request after an error, as an operator would.
  void leave(std::size_t n) {
    const auto found = hosts_.find(n);
    if (found == hosts_.end()) return;
    found->second.leave([this, n](const Status& status) {
      const bool has_left = status.ok() || status.error().code == Code::Denied;
      fleet_.loop.defer([this, n, has_left] { has_left ? (void)hosts_.erase(n) : leave(n); });
    });
  }

  // health HOST 0|1
  Status set_health(std::istream& arguments) {
    std::size_t n = 0;
    bool passing = false;
    if (!(arguments >> n >> passing)) return error(Code::Invalid, "health needs a host and 0 or 1");
    if (const auto found = hosts_.find(n); found != hosts_.end()) found->second.set_health(passing);
    return {};
  }

  // runaway HOST SECONDS
  void start_runaway(std::istream& arguments) {
    int duration = 0;
    arguments >> runaway_host_ >> duration;
    runaway_end_ = fleet_.loop.now() + seconds(duration);
    flip_runaway();
  }

  void flip_runaway() {
    const auto found = hosts_.find(runaway_host_);
    if (found == hosts_.end()) return;
    const bool has_ended = fleet_.loop.now() >= runaway_end_;
    runaway_passes_ = has_ended || !runaway_passes_;
    found->second.set_health(runaway_passes_);
    if (!has_ended) runaway_timer_.start_after(kRunawayPause);
  }

  // arrivals SOURCE DESTINATION: the monotonic time at which each ready host got that intention, if it has.
  void print_arrivals(std::istream& arguments) const {
    std::string source;
    std::string destination;
    arguments >> source >> destination;
    for (const auto& [n, host] : hosts_) {
      const ThinReplica& replica = host.replica();
      if (!host.is_ready() || replica.catalog.intention_between(source, destination) == nullptr) continue;
      const std::chrono::duration<double> time = replica.intentions_changed_at.time_since_epoch();
      fmt::print("{:.6f}\n", time.count());
    }
  }

  void print_metrics() const {
    const auto is_ready = [](const auto& entry) { return entry.second.is_ready(); };
    fmt::print("fleet_hosts {}\nfleet_ready_hosts {}\n{}", hosts_.size(),
               std::ranges::count_if(hosts_, is_ready), fleet_.rpc_metrics.prometheus_text());
  }

  FleetParts& fleet_;
  model::JoinTicket ticket_;
  std::map<std::size_t, SimulatedHost> hosts_;
  std::deque<net::Timer> boots_;
  std::size_t registering_ = 0;
  Status status_;
  std::size_t runaway_host_ = 0;
  MonoTime runaway_end_{};
  bool runaway_passes_ = true;
  net::Timer runaway_timer_{fleet_.loop, [this] { flip_runaway(); }};
};

class Gossip {
 public:
  Gossip(net::Loop& loop, std::shared_ptr<const gossip::Seal> seal) : pool_(loop, std::move(seal)) {}

  // `real` has the data directory and address of each real host.
  Status start(const FleetParts& fleet, std::span<const std::string> real) {
    for (std::size_t i = 0; i + 1 < real.size(); i += 2) {
      MESH_TRY(id, node_id_in(real[i]));
      MESH_TRY(address, net::IpAddress::parse(real[i + 1]));
      pool_.add_host(id, address);
    }
    for (const HostPlan& host : fleet.plan.hosts()) {
      MESH_TRY(id, node_id_in(fleet.folder + "/" + host.name));
      members_.push_back(pool_.add_member(id, host.address, host.name));
    }
    MESH_TRY_STATUS(pool_.start());
    exchange_regularly();
    return {};
  }

  Status run(const std::string& command, std::istream& arguments) {
    if (command == "exchange") {
      pool_.exchange();
    } else if (command == "leave") {
      for (std::size_t n = 0; arguments >> n && n < members_.size();) pool_.leave(members_[n]);
    } else {
      return error(Code::Invalid, "unknown command '{}'", command);
    }
    end_response();
    return {};
  }

 private:
  static Result<Uuid> node_id_in(const std::string& data_dir) {
    MESH_TRY(record, agent::NodeFiles(data_dir).read_record());
    return Uuid::parse(record.node_id);
  }

  void exchange_regularly() {
    pool_.exchange();
    pool_.after(kExchangeInterval, [this] { exchange_regularly(); });
  }

  MemberPool pool_;
  std::vector<std::size_t> members_;  // numbers in the pool
};

// Returns when the input is closed.
template <class Role>
Status serve(net::Loop& loop, Role& role) {
  std::string input;
  bool closed = false;
  fcntl(STDIN_FILENO, F_SETFL, O_NONBLOCK);
  MESH_TRY(reader, net::Readable::watch(loop, STDIN_FILENO, [&] {
             std::array<char, 4096> buffer{};
             const ssize_t size = read(STDIN_FILENO, buffer.data(), buffer.size());
             if (size > 0) input.append(buffer.data(), static_cast<std::size_t>(size));
             closed = size == 0;
           }));
  const auto has_line = [&input] { return input.find('\n') != std::string::npos; };
  while (loop.run_until([&] { return closed || has_line(); }, kIdleTimeMax) && !closed) {
    const std::size_t end = input.find('\n');
    std::istringstream line(input.substr(0, end));
    input.erase(0, end + 1);
    std::string command;
    line >> command;
    MESH_TRY_STATUS(role.run(command, line));
  }
  return {};
}

Status run_hosts(FleetParts& fleet, std::span<const std::string> arguments) {
  MESH_TRY(token, read_file(arguments[0], ByteCount{model::kJoinTicketTextMax}));
  MESH_TRY(ticket, model::JoinTicket::parse(token));
  const std::size_t process = std::strtoul(arguments[1].c_str(), nullptr, 10);
  const std::size_t processes = std::strtoul(arguments[2].c_str(), nullptr, 10);
  if (process >= processes) return error(Code::Invalid, "PROCESS must be less than PROCESSES");
  Hosts hosts(fleet, std::move(ticket), process, processes);
  return serve(fleet.loop, hosts);
}

Status run_gossip(FleetParts& fleet, std::span<const std::string> arguments) {
  MESH_TRY(node, agent::NodeFiles(arguments[0]).read());
  MESH_TRY(keys, gossip::make_keyring(model::split_gossip_keys(node.gossip_keys)));
  MESH_TRY(cluster, Uuid::parse(node.record.cluster_id));
  Gossip members(fleet.loop,
                 std::make_shared<const gossip::Seal>(cluster, node.record.datacenter, std::move(keys)));
  MESH_TRY_STATUS(members.start(fleet, arguments));
  return serve(fleet.loop, members);
}

Status run_fleet(const std::vector<std::string>& arguments) {
  const bool is_hosts = arguments.size() == 6 && arguments[0] == "hosts";
  if (!is_hosts && (arguments.size() < 5 || arguments.size() % 2 == 0 || arguments[0] != "gossip"))
    return error(Code::Invalid, "invalid arguments; see bench/fleet_load.cc");
  mallopt(M_MXFAST, 0);  // as in the daemons
  set_log_level(LogLevel::Warn);
  MESH_TRY(plan, FleetPlan::read(arguments[1]));
  FleetParts fleet{std::move(plan), arguments[2], Rng(read_be64(net::random_bytes(sizeof(std::uint64_t))))};
  const auto rest = std::span(arguments).subspan(3);
  return is_hosts ? run_hosts(fleet, rest) : run_gossip(fleet, rest);
}

}  // namespace
}  // namespace mesh::bench

int main(int argc, char** argv) {
  const mesh::Status status = mesh::bench::run_fleet({argv + 1, argv + argc});
  if (!status.ok()) fmt::print(stderr, "fleet_load: {}\n", status.error().message);
  return status.ok() ? 0 : 1;
}
