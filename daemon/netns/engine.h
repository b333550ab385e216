// Follows the labelled containers of one engine through the Docker API, which Podman also serves. Sends only
// GET requests. While the engine is unreachable, the last list stays in effect. Loop thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "base/text/json.h"
#include "daemon/netns/engine_client.h"
#include "daemon/netns/image_records.h"
#include "daemon/netns/unlabelled.h"
#include "net/loop/timer.h"

namespace mesh::netns {

class Engine final : public Runtime {
 public:
  Engine(net::Loop& loop, std::string socket_path, std::string state_dir, UniqueFunction<void()> on_change);

  [[nodiscard]] bool complete() const override { return settled_ || images_.known_empty(); }
  void collect(Inventory& inventory) override;
  // The labelled container, running or not, whose ID is in this text. Null if there is none.
  [[nodiscard]] const agent::containers::Container* find_announced(std::string_view text) const;
  // Call when a container begins to start. Podman polls its event file, so the subscription may report the
  // container only after its application runs. A new request reads the file immediately.
  void read_recent_events();

 private:
  struct Announced {
    agent::containers::Container container;
    std::uint64_t scan = 0;  // the last one that had begun when the engine mentioned it
  };

  void subscribe();
  void on_events(ByteView data);
  std::string_view on_event_lines(std::string_view text);  // returns the incomplete last line
  void on_event(std::string_view line);
  void announce(const std::string& id, const JsonValue& labels);
  void scan();
  void on_list(const JsonValue& list);
  void inspect_next();
  void on_details(const JsonValue& details);
  void on_image(const EngineClient::Response& response);
  void on_image_known(const JsonValue& image);
  void on_networks(const EngineClient::Response& response);
  void on_inspect_failed(const Error& reason);
  void get(std::string target, void (Engine::*on_response)(const JsonValue&));
  void fail(const Error& reason);

  net::Loop& loop_;
  std::string socket_path_;
  UniqueFunction<void()> on_change_;
  ImageRecords images_;
  UnlabelledContainers unlabelled_{loop_, socket_path_, [this] { on_change_(); }};
  EngineClient requests_{loop_, socket_path_};  // busy during a scan
  net::Http1Client client_{loop_};
  std::unique_ptr<net::Http1Call> events_;
  std::unique_ptr<net::Http1Call> recent_events_;
  std::string event_tail_;                      // an incomplete line
  std::map<std::string, Workload> containers_;  // by ID, like the following
  std::map<std::string, Announced, std::less<>> announced_;
  std::map<std::string, std::string> states_;  // of the running ones, as last listed
  std::set<std::string> current_;              // IDs that no event has mentioned since their inspection began
  std::vector<std::string> to_inspect_;
  std::string inspecting_;
  JsonValue details_;
  Workload inspected_;
  std::uint64_t scans_ = 0;
  bool scan_again_ = false;
  bool read_again_ = false;
  bool settled_ = false;  // the first scan has completed or failed
  std::string failure_;
  net::Timer subscribe_timer_{loop_, [this] { subscribe(); }};
  net::Timer scan_timer_{loop_, [this] { scan(); }};
};

}  // namespace mesh::netns
