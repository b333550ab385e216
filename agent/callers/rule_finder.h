// RuleFinder: the definitions of this host's services and what the host shows become rules about processes.
//
// With `process:` in the definition: what it names, all of it (unit or cgroup: the folder and everything below it). The
// service is guarded from then on, whether or not such a process runs.
// Without: the unit of the process that listens on the service's first port that anybody listens on, and in it that process's
// user unless it is root (whose workers have another); not a unit that another service has too or that is known to start
// programs of many (model/service/shared_unit.h). Where there is no such unit: that process's user, if it is not root and no other service
// has it. What was found last holds while nobody listens, so that a program which restarts is known before it listens again.
//
// A service without an address may listen on ::1 alone. Any other process can hold that port next to an IPv4 application, so
// a listener there counts only if it matches the written rule. Without a rule, it counts if nothing has listened on
// 127.0.0.1, or if it has the user and unit of what did and was not already there at that time.
//
// Spring registers an application's management port as a second service. It gets no rule if the same processes listen there.
//
// Of two rules the narrower decides: a deeper cgroup, then an instance before its template, then a written user,
// then a written rule before a default. A list of units yields one rule for each. A command of `meshctl run` outranks all.
//
// Thread: the one that may block; see HostView.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/callers/accounts.h"
#include "agent/callers/address_finder.h"
#include "agent/callers/host_view.h"
#include "agent/callers/run_origins.h"
#include "agent/proxy/snapshot/process_rules.h"
#include "agent/proxy/snapshot/range_owner.h"
#include "model/service/service.h"
#include "net/address.h"

namespace mesh::agent {

// A service instance of this host, as far as its processes go.
struct ServiceProcess {
  std::string id;
  std::string service;  // folded
  model::ProcessMatch rule;
  std::vector<net::Address> listens;  // the main port first
  std::vector<model::UpstreamSocket> sockets{};
  bool infer = true;  // without a rule, derive one from the listening process
  std::vector<std::uint16_t> ipv6_ports{};  // on which it may listen at ::1 in place of 127.0.0.1
  bool ipv6_needs_rule = false;             // only a written rule can vouch for a listener there
  bool library_mode = false;
  std::vector<std::uint32_t> except_uids{};
  WallTime since{};  // of two equal written rules, the earlier applies
  std::optional<DeclaredAddresses> addresses{};  // set if it tracks the host's addresses
  bool closes_own_ports = false;  // see FoundAddresses::own_ports
  bool is_management = false;     // it may be the management port of a service whose name and a hyphen start its own
  model::PortRanges ranges{};
  proxy::RangeOwners yields_to{};
  std::vector<net::Address> published{};  // with yields_to: its ports at the node's address, if the catalog lists them there

  friend bool operator==(const ServiceProcess&, const ServiceProcess&) = default;
};

// Why nobody can be told to be the service.
struct CallerNote {
  std::string service;
  std::string text;
  bool to_fix = false;  // it will not pass by itself

  friend bool operator==(const CallerNote&, const CallerNote&) = default;
};

struct FoundRules {
  std::shared_ptr<const proxy::ProcessRules> rules;
  std::map<std::string, CallerNote> notes;  // by instance id
  Accounts accounts{};
  std::set<std::string> account_failures{};  // why names are missing from accounts
  AddressesByInstance addresses{};
  std::map<std::string, model::RunOrigin> origins{};  // by service
};

class RuleFinder {
 public:
  explicit RuleFinder(std::unique_ptr<HostView> host) : host_(std::move(host)) {}

  [[nodiscard]] FoundRules find(const std::vector<ServiceProcess>& services);

 private:
  // What the listening process showed.
  struct Listener {
    std::optional<uid_t> uid;
    std::string unit;
    std::string place;  // a unit that stands for nobody; empty: none

    friend bool operator==(const Listener&, const Listener&) = default;
  };
  struct LoopbackHistory {
    std::optional<Listener> ipv4;                       // the last one seen on 127.0.0.1
    std::map<std::uint16_t, std::uint64_t> bystanders;  // by port: the inode that listened on ::1 next to it
    std::map<std::uint16_t, bool> accepted;             // by port: the verdict on the last listener on ::1
  };
  struct OwnPort {
    std::string service;
    net::Address at;
    std::uint64_t inode = 0;
  };
  struct Round;

  static Listener listener_of(Round& round, const net::SocketFacts& socket);
  void find_ipv6_by_rule(Round& round, const ServiceProcess& service, const proxy::ProcessRule& rule);
  void find_ipv6_by_history(Round& round, const ServiceProcess& service);
  static std::set<net::Address> foreign_udp_addresses(Round& round, const ServiceProcess& service);
  FoundAddresses addresses_of(Round& round, const ServiceProcess& service, const proxy::ProcessRules& rules);
  void find_own_ports(Round& round, const std::vector<ServiceProcess>& services, AddressesByInstance& found);
  bool belongs_to_application(Round& round, const ServiceProcess& management, const std::vector<ServiceProcess>& services);
  static std::vector<net::Address> listening_addresses(const Round& round, const ServiceProcess& service);
  void find_ranges(Round& round, const std::vector<ServiceProcess>& services, AddressesByInstance& found);
  static std::string listening_owner(Round& round, const ServiceProcess& service);
  void look_at_listener(Round& round, const ServiceProcess& service);
  void find_written(Round& round, const ServiceProcess& service);
  bool name_place(Round& round, const ServiceProcess& service, const model::ProcessMatch& match, proxy::ProcessRule& rule);
  std::map<std::string, model::RunOrigin> find_origins(Round& round, const std::vector<ServiceProcess>& services);
  static void find_runs(Round& round, const std::vector<ServiceProcess>& services);
  void find_default(Round& round, const ServiceProcess& service);
  void use_unit(Round& round, const ServiceProcess& service, const Listener& listener);
  static void use_user(Round& round, const ServiceProcess& service, const Listener& listener);
  static std::string_view below_root(Round& round, const proxy::ProcessRule& rule);
  // Makes the rule ask for the unit; false: it does not run, and the rule names where it would be.
  bool name_unit(Round& round, const std::string& unit, proxy::ProcessRule& rule);

  std::unique_ptr<HostView> host_;
  std::map<std::string, Listener> listeners_;  // by instance id: the last one seen
  std::map<std::string, LoopbackHistory> loopback_;  // by instance id
  std::set<std::string> management_;  // IDs of the instances that were last seen to belong to an application
  std::map<std::pair<std::string, std::uint16_t>, OwnPort> own_ports_;  // by instance ID and port
  AddressesByInstance addresses_;  // of the last look
  std::optional<std::set<std::uint64_t>> listener_inodes_;  // likewise, if a service had port ranges
  std::map<std::string, std::string> units_;   // path of the cgroup by unit, as it was seen last
  RunOrigins origins_;
};

}  // namespace mesh::agent
