// MemberHost: what a server does for the members of its cluster while it leads, by the product's plan and rules
// (server/membership/membership_plan.h, server/state/levels.h, server/membership/node_health.h), over a simulated server and the rows that it has applied. It stands in
// for MembershipDuty, HealthDuty and ReapDuty, which do the same on a loop.
//
// One thread; queue and server must outlive it.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/membership/membership_plan.h"
#include "server/membership/node_health.h"
#include "server/membership/reap_plan.h"
#include "tests/sim/event_queue.h"
#include "tests/sim/server.h"

namespace mesh::sim {

class MemberHost {
 public:
  // Hears of each change of Raft's configuration before it is proposed.
  using OnChange = std::function<void(HostId, const server::MembershipView&, const raft::MembershipChange&)>;

  MemberHost(EventQueue& queue, Server& server, HostId host, std::string node_id, OnChange on_change)
      : queue_(queue), server_(server), host_(host), node_id_(std::move(node_id)), on_change_(std::move(on_change)) {}

  void on_start();  // its process began
  void on_leads();
  void on_member(const gossip::MemberEvent& event) { health_->on_member(event); }  // REQUIRES that the process is up
  // Now and then, while the process is up and not paused.
  void look();
  [[nodiscard]] bool is_about_to_raise_level() const;  // at its next look
  // Somebody asks it to remove the server of this node; refused if the product would refuse it.
  void remove(const std::string& node_id);
  // Enables reaping and the removal of dead servers. `on_reap` is called with each node ID before it is proposed.
  void enable_reaping(std::function<void(const std::string&)> on_reap) { on_reap_ = std::move(on_reap); }

 private:
  struct Leaving {
    raft::ServerId id;
    std::string node_id;
    MonoTime deadline;
    std::optional<MonoTime> proposed{};  // the end of its row, when last
  };

  [[nodiscard]] const server::State& state() const { return server_.machine()->state(); }
  [[nodiscard]] bool leads() const;
  [[nodiscard]] server::MembershipView view() const;
  void go_on_with_removal();
  void keep_members();
  void keep_level();
  void keep_health();
  void reap();

  EventQueue& queue_;
  Server& server_;
  const HostId host_;
  const std::string node_id_;
  const OnChange on_change_;
  // Shorter than the product's, so that a run meets it.
  server::MembershipPlan plan_{{.dead_after = milliseconds(2'500)}};
  MonoTime led_since_{};
  std::optional<Leaving> leaving_;
  std::optional<server::NodeHealth> health_;
  MonoTime health_rests_until_{};
  server::ReapPlan reaper_{{.ordinary = seconds(4), .ephemeral = seconds(2)}};
  std::function<void(const std::string&)> on_reap_;
};

}  // namespace mesh::sim
