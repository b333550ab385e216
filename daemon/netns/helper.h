// Decides which namespaces are attached. It reads the configuration itself, so that the unprivileged agent
// cannot choose a namespace or an engine. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "daemon/netns/attachment.h"
#include "daemon/netns/engine.h"
#include "daemon/netns/publisher.h"
#include "model/config/config.h"

namespace mesh::netns {

class Helper {
 public:
  Helper(net::Loop& loop, Namespace host, model::ConfigSources sources, uid_t user);

  [[nodiscard]] Status start();
  // After an error, the previous configuration stays in effect.
  void reload();

 private:
  using Attachments = std::map<ino_t, std::unique_ptr<Attachment>>;

  void configure(const model::Config& config);
  [[nodiscard]] std::vector<agent::containers::Container> wanted() const;
  void reconcile();
  Status attach(agent::containers::Container& container, Attachments& previous);
  void log_changes(const agent::containers::State& state);

  Attachment::Context context_;
  model::ConfigSources sources_;
  std::string config_failure_;
  std::vector<agent::containers::Container> declared_;
  std::map<std::string, Engine> engines_;
  Attachments attachments_;
  std::set<std::pair<std::string, std::string>> logged_;  // names and failures
  bool published_ = false;
  Publisher publisher_;
  net::Timer poll_timer_{context_.loop, [this] { reconcile(); }};
};

}  // namespace mesh::netns
