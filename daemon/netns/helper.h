// Decides which namespaces are attached. It reads the configuration itself, so that the unprivileged agent
// cannot choose a namespace or an engine. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "daemon/netns/attachment.h"
#include "daemon/netns/engine.h"
#include "daemon/netns/publisher.h"
#include "daemon/netns/start_watcher.h"
#include "model/config/config.h"

namespace mesh::netns {

class Helper {
 public:
  Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user, std::string state_dir);

  [[nodiscard]] Status start();
  // After an error, the previous configuration stays in effect.
  void reload();

 private:
  using Attachments = std::map<ino_t, std::unique_ptr<Attachment>>;

  // Refuses a namespace's connections to mesh addresses, which would otherwise reach its own loopback.
  struct Guard {
    std::string path;  // an inode number can be reused
    std::uint64_t id = 0;
    Result<UniqueFd> link;
  };
  using Guards = std::map<ino_t, Guard>;

  void configure(const model::Config& config);
  void watch_starts();
  [[nodiscard]] std::vector<const Engine::Entry*> labelled() const;
  void reconcile();
  void attach_all(agent::containers::State& state, std::vector<Outsider>& outsiders);
  Result<const Attachment*> attach(agent::containers::Container& container, Attachments& previous);
  void guard_all(const std::vector<Outsider>& outsiders, agent::containers::State& state);
  [[nodiscard]] std::unique_ptr<Attachment> take_early(ino_t inode);
  void log_changes(const agent::containers::State& state);

  Attachment::Context context_;
  model::ConfigSources sources_;
  std::string state_dir_;
  std::string config_failure_;
  std::vector<agent::containers::Container> declared_;
  std::map<std::string, Engine> engines_;
  Attachments attachments_;
  Guards guards_;
  std::unique_ptr<StartWatcher> starts_;                  // null without engines
  std::set<std::pair<std::string, std::string>> logged_;  // names and failures
  bool awaits_engines_ = false;                           // before the first state after a restart
  Publisher publisher_;
  net::Timer poll_timer_{context_.loop, [this] { reconcile(); }};
};

}  // namespace mesh::netns
