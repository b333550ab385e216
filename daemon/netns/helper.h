// Decides which namespaces are attached. It reads the configuration itself, so that the unprivileged agent
// cannot choose a namespace or an engine. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "daemon/netns/attachment.h"
#include "daemon/netns/engine.h"
#include "daemon/netns/nomad.h"
#include "daemon/netns/publisher.h"
#include "daemon/netns/start_watcher.h"
#include "model/config/config.h"

namespace mesh::netns {

inline constexpr Duration kSidecarRequestIntervalMin = milliseconds(50);

class Helper {
 public:
  Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user, std::string state_dir);

  [[nodiscard]] Status start();
  // After an error, the previous configuration stays in effect.
  void reload();

 private:
  // By namespace and, for sidecars, which can share one, by instance ID.
  using Attachments = std::map<std::pair<ino_t, std::string>, std::unique_ptr<Attachment>>;

  // Refuses a namespace's connections to mesh addresses, which would otherwise reach its own loopback.
  struct Guard {
    std::string path;  // an inode number can be reused
    std::uint64_t id = 0;
    Result<UniqueFd> link;
    std::optional<std::vector<std::uint32_t>> open_ports;
    UniqueFd target;  // held if ports are closed, so that a new namespace cannot pass for this one
  };
  using Guards = std::map<ino_t, Guard>;

  void configure(const model::Config& config);
  void watch_starts();
  Status open_nomad(const std::string& run_dir);
  void on_requests(agent::containers::SidecarRequests requests);
  [[nodiscard]] std::vector<Runtime*> runtimes();
  void apply_requests();
  void reconcile();
  void attach_all(Inventory& inventory);
  Result<const Attachment*> attach(agent::containers::Container& container, Attachments& previous);
  // Any attachment of the namespace, or null.
  [[nodiscard]] const Attachment* attachment_in(ino_t inode) const;
  void guard_all(std::vector<Outsider>& outsiders, agent::containers::State& state);
  [[nodiscard]] std::unique_ptr<Attachment> take_early(ino_t inode);
  void log_changes(const agent::containers::State& state);

  Attachment::Context context_;
  model::ConfigSources sources_;
  std::string state_dir_;
  std::string config_failure_;
  DeclaredNamespaces declared_;
  std::map<std::string, Engine> engines_;
  std::optional<agent::containers::SidecarRequests> requests_;
  std::unique_ptr<Nomad> nomad_;  // null unless sidecars are enabled
  Attachments attachments_;
  Guards guards_;
  std::unique_ptr<StartWatcher> starts_;                  // null without engines
  std::set<std::pair<std::string, std::string>> logged_;  // names and failures
  bool awaits_engines_ = false;                           // before the first state after a restart
  bool sidecars_enabled_ = false;
  MonoTime next_requests_{};
  Publisher publisher_;
  net::Timer poll_timer_{context_.loop, [this] { reconcile(); }};
  net::Timer requests_timer_{context_.loop, [this] { apply_requests(); }};
};

}  // namespace mesh::netns
