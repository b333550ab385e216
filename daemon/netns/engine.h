// Follows the labelled containers of one engine through the Docker API, which Podman also serves. Sends only
// GET requests. While the engine is unreachable, the last list stays in effect. Loop thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "base/text/json.h"
#include "net/http/client.h"
#include "net/loop/timer.h"

namespace mesh::netns {

inline constexpr Duration kEngineRequestTimeMax = seconds(10);
inline constexpr std::size_t kEngineResponseBytesMax = std::size_t{16} << 20;

class Engine {
 public:
  struct Entry {
    WallTime created;
    agent::containers::Container container;
  };

  Engine(net::Loop& loop, std::string socket_path, UniqueFunction<void()> on_change);

  // Whether the first scan has completed or failed.
  [[nodiscard]] bool settled() const { return settled_; }
  [[nodiscard]] const std::string& failure() const { return failure_; }
  [[nodiscard]] const std::map<std::string, Entry>& containers() const { return containers_; }

 private:
  void subscribe();
  void on_events(ByteView data);
  void scan();
  void on_list(const JsonValue& list);
  void inspect_next();
  void on_details(const JsonValue& details);
  void on_image(const JsonValue& image);
  void on_inspect_failed(const Error& reason);
  void get(std::string target, void (Engine::*on_response)(const JsonValue&));
  void fail(const Error& reason);

  net::Loop& loop_;
  std::string socket_path_;
  UniqueFunction<void()> on_change_;
  net::Http1Client client_{loop_};
  std::unique_ptr<net::Http1Call> events_;
  std::unique_ptr<net::Http1Call> request_;  // set during a scan
  std::string event_tail_;
  std::map<std::string, Entry> containers_;  // by ID
  std::set<std::string> current_;            // IDs that no event has mentioned since their inspection began
  std::vector<std::string> to_inspect_;
  std::string inspecting_;
  JsonValue details_;
  bool scan_again_ = false;
  bool settled_ = false;
  std::string failure_;
  net::Timer subscribe_timer_{loop_, [this] { subscribe(); }};
  net::Timer scan_timer_{loop_, [this] { scan(); }};
};

}  // namespace mesh::netns
