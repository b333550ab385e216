// Transparent capture and egress policies: makes the kernel do what three things say: the list of programs (capture_list.h), the
// addresses that the agent has written down (agent/capture/registered.h), and the control groups that there are now. All is in files and in the
// kernel, so whoever calls brings it about: the helper when one of the three changes, `meshd-steer capture` at once.
//
// Blocks for some milliseconds; one thread uses an object. Processes take turns by a lock on the list's folder.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "agent/capture/direct_counts.h"
#include "agent/capture/registered.h"
#include "base/result.h"
#include "daemon/steer/capture_list.h"
#include "daemon/steer/bpf/capture_programs.h"
#include "daemon/steer/saved_state.h"
#include "net/host/cgroup_tree.h"

namespace mesh::steer {


struct CapturePlaces {
  std::string bpf_folder;
  std::string run_folder;   // of the agent's file
  std::string list_path;    // /etc/meshd/capture
  std::string cgroup_root;  // version 2; empty: this host has none
  std::string state_folder;  // empty: nothing is saved for the next boot
  bool guards_cgroups = true;  // whether the exposure guard may attach to cgroup_root

  [[nodiscard]] std::string guard_root() const { return guards_cgroups ? cgroup_root : std::string(); }
};

// The folders in which a unit, or what is missing of the path of a named control group, can appear.
[[nodiscard]] std::vector<std::string> places_of_new_groups(const net::CgroupTree& tree, const std::vector<CaptureTarget>& targets);
// The units and control groups that the guards name.
[[nodiscard]] std::vector<CaptureTarget> guarded_groups(const std::vector<agent::GuardedProcess>& guards);

struct CaptureState {
  CaptureTarget target;
  std::string waits_for{};  // why it catches nobody now; empty: it does
};

struct EgressEntry {
  EgressPolicy policy;
  std::string waits_for{};  // as in CaptureState
  std::uint64_t connections = 0;  // refused or counted
  std::vector<Departure> departures{};
};

struct EgressStatus {
  std::vector<EgressEntry> entries{};
  bool in_force = false;
  bool blocked_by_nftables = false;  // instead
};

struct CaptureStatus {
  std::vector<CaptureState> captures{};
  std::vector<net::IpNetwork> exceptions{};
  std::optional<CaptureCounts> counts{};  // none: not in force
};

class Capture {
 public:
  explicit Capture(CapturePlaces places) : places_(std::move(places)), programs_(places_.bpf_folder), saved_(places_.state_folder) {}

  // Writes it down and puts it in force; exceptions are added to those of this host. An error leaves all as it was: Conflict, it
  // is captured already; Precondition, this host cannot capture; Overloaded; Denied; Io.
  [[nodiscard]] Status on(const CaptureTarget& target, const std::vector<net::IpNetwork>& exceptions);
  // With the last one everything goes: programs, pins, file. Errors: NotFound; Io.
  [[nodiscard]] Status off(const CaptureTarget& target);
  [[nodiscard]] Result<CaptureStatus> status() const;

  // Networks are added to those that the target has; Egress::Open takes its policy away (NotFound: there is none). Errors else as on().
  [[nodiscard]] Status set_egress(EgressPolicy policy);
  [[nodiscard]] Result<EgressStatus> egress_status() const;

  // All of it, the programs anew, too. Errors as on(), and Invalid: a line of the list; the last valid list is applied then.
  [[nodiscard]] Status apply();
  // After a change of control groups. REQUIRES apply() before.
  [[nodiscard]] Status apply_callers();
  // Makes the kernel refuse captured connections to the addresses that the agent lists (agent/capture/refusing.h), or to none with
  // `lift`. It is cheap if nothing has changed. Only the helper may call it, because only the helper ends a refusal in time.
  [[nodiscard]] Status apply_refusals(bool lift = false);
  // Whose new folders matter, as the last apply() or apply_callers() saw them; none while nothing is captured.
  [[nodiscard]] const std::vector<std::string>& watched_groups() const { return watched_groups_; }
  // As last applied.
  [[nodiscard]] Mode mode() const { return mode_; }
  [[nodiscard]] const std::vector<EgressPolicy>& egress() const { return egress_; }
  [[nodiscard]] bool has_rules() const { return !list_.empty(); }
  [[nodiscard]] bool has_captures() const { return !list_.targets.empty(); }
  // Which rules hold after the last apply(), even if it returned an error.
  struct Enforced {
    bool capture = false;
    bool egress = false;
  };
  [[nodiscard]] Enforced enforced() const { return enforced_; }
  // The captures that hold after the last apply(), or only one of them. Defined in open_bypasses.cc.
  [[nodiscard]] agent::CaptureScope scope(const std::optional<CaptureTarget>& only = {}) const;
  // True if a listed user that could not be resolved at the last apply() exists now.
  [[nodiscard]] bool missing_user_appeared() const;
  // True if another program has deleted the nftables rules that block egress.
  [[nodiscard]] bool lost_rules() const;

  // The list in the file, or the last valid one if the file is unreadable or invalid.
  [[nodiscard]] Result<CaptureList> effective_list() const;
  // Nothing: the agent has never written it; what the kernel has stays.
  [[nodiscard]] std::optional<agent::Registered> registered() const { return saved_.registered(places_.run_folder); }
  [[nodiscard]] const SavedState& saved() const { return saved_; }
  [[nodiscard]] const UserIds& users() const { return users_; }  // as last applied
  [[nodiscard]] const CapturePlaces& places() const { return places_; }

 private:
  [[nodiscard]] Result<CaptureList> read_list() const;
  [[nodiscard]] bool confines(const CaptureList& list) const;
  [[nodiscard]] Status write_list(const CaptureList& list) const;
  [[nodiscard]] Status change_list(const CaptureList& before, const CaptureList& after);
  [[nodiscard]] Status apply_list(const CaptureList& list);
  [[nodiscard]] Status apply_rules(const CaptureList& list);
  [[nodiscard]] Status unblock_egress();
  void resolve_users();
  [[nodiscard]] Status apply_nftables(const CaptureList& list, const std::optional<agent::Registered>& registered);
  [[nodiscard]] Status apply_programs(const CaptureList& list, const std::optional<agent::Registered>& registered);
  [[nodiscard]] bool needs_programs(const CaptureList& list) const { return mode_ == Mode::SkLookup || !list.egress.empty(); }
  // Captures are included only if `by` is the mode in force.
  [[nodiscard]] Callers find_callers(const CaptureList& list, const net::CgroupTree& tree, Mode by);

  CapturePlaces places_;
  CapturePrograms programs_;
  SavedState saved_;
  std::string agent_cgroup_;  // as the agent last wrote it
  std::vector<std::string> watched_groups_;
  CaptureList list_;
  std::vector<EgressPolicy> egress_;  // those of list_, and those implied by the mesh entry
  UserIds users_;
  std::vector<std::string> missing_users_;
  Enforced enforced_;
  std::vector<net::Address> refused_;  // as last applied
  bool refused_is_current_ = false;    // the kernel has exactly those
  bool egress_blocked_ = false;  // by nftables
  Mode mode_ = Mode::None;  // None: nobody is captured, and egress policies hold all the same
};

}  // namespace mesh::steer
