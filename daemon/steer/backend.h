// Which way of steering is in force, and the answers to the agent. One thread; blocks as the ways do (nft runs to its end).
#pragma once

#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "daemon/steer/bpf/sender_hooks.h"
#include "daemon/steer/checks.h"
#include "daemon/steer/nft/nftables.h"
#include "daemon/steer/protocol.h"
#include "daemon/steer/bpf/sk_lookup.h"

namespace mesh::steer {

// What may be used; Auto: sk_lookup, else nftables.
enum class Choice : std::uint8_t { Auto, SkLookup, Nftables };

class Backend {
 public:
  struct Options {
    std::string bpf_folder;
    Choice choice = Choice::Auto;
    std::string cgroup_root{};
    bool records_senders = true;
  };
  explicit Backend(const Options& options) : choice_(options.choice), cgroup_root_(options.cgroup_root), records_senders_(options.records_senders), sk_lookup_(options.bpf_folder) {}

  // Puts steering in force before any agent comes, so that mesh addresses are refused rather than answered by a program
  // that listens on 0.0.0.0. Listeners that are in force already stay.
  [[nodiscard]] Answer start();

  struct Outcome {
    Answer answer{};
    UniqueFd dns_answers{};  // goes with the answer if answer.dns_answers
    std::vector<int> senders{};  // follow it if answer.senders; valid until the next hand-over
    UniqueFd client_table{};  // comes last if answer.client_table
  };
  [[nodiscard]] Outcome hand_over(const HandOver& message, std::vector<UniqueFd> descriptors);
  // Reinstalls the redirect if another program has deleted it. True if it did.
  [[nodiscard]] bool restore_nftables();
  // Reinstalls the routes for preserve_client_ip, which go when the loopback interface goes down.
  void restore_client_routes() const;
  // Counts that may fall when the rules are replaced.
  [[nodiscard]] UdpDrops udp_drops() const;
  // Whether BPF programs are attached to the control groups for an agent.
  [[nodiscard]] bool records_senders() const { return senders_.has_value(); }
  [[nodiscard]] const std::string& cgroup_root() const { return cgroup_root_; }
  // The path of a recent control group, even if it is gone.
  [[nodiscard]] std::optional<std::string> recorded_cgroup(std::uint64_t id) const {
    return senders_ && senders_->recorder() != nullptr ? senders_->recorder()->find(id) : std::nullopt;
  }

 private:
  [[nodiscard]] Answer steer(const Sockets& sockets);
  [[nodiscard]] Answer redirect(const Sockets& sockets, const Trouble& why);
  void add_dns_answers(Outcome& outcome) const;
  [[nodiscard]] Status route_clients();
  [[nodiscard]] Result<UniqueFd> open_client_table();
  [[nodiscard]] Status attach_senders(Mode mode);
  void add_senders(bool requested, Outcome& outcome);

  Choice choice_;
  std::string cgroup_root_;
  bool records_senders_;
  bool routes_clients_ = false;
  std::string node_address_;
  SkLookup sk_lookup_;
  std::optional<RedirectPorts> redirected_;
  std::optional<SenderHooks> senders_;
};

// Takes both ways out of the kernel.
[[nodiscard]] Status remove_all(const std::string& bpf_folder);

}  // namespace mesh::steer
