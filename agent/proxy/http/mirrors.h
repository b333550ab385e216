// Mirrors: requests that a route sends to another service, too. The answer is thrown away, and who asked neither waits for it nor fails
// with it: what the mirror does not take in time is given up, and counted. Policy, routes of the resolver and the rate limits of the
// mirror hold for such a request as for any other of that caller; how many are under way is kMirrorsMax's affair. It is not made again, and not
// mirrored in turn. It outlives the client's connection.
//
// Worker loop only.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <unordered_map>

#include "agent/proxy/limits/budgets.h"
#include "base/time.h"
#include "net/http/stream.h"

namespace mesh::proxy {

class HttpCall;
class HttpCalls;
class WorkerContext;
struct HttpOrigin;

inline constexpr std::size_t kMirrorsMax = 256;              // at a time, of a worker
inline constexpr std::size_t kMirrorBytesMax = 256 * 1024;   // of a body, read from the client and not taken by the mirror; of an answer
inline constexpr Duration kMirrorTimeMax = seconds(30);      // until the answer's end
inline constexpr std::string_view kMirrorHeader = "x-meshd-mirror-of";  // the service that was asked

// The body of a request, for its mirror. Nobody hears of it once the mirror is over.
class MirrorFeed {
 public:
  void data(ByteView data);
  void end(const net::HttpHeaders& trailers);
  // Nothing more comes. If the request is not complete, neither is the mirror's.
  void stop();
  // A program did, not an agent.
  [[nodiscard]] bool answered() const { return answered_; }

 private:
  friend class MirrorStream;
  friend class Mirrors;
  void give_up(std::string_view why);

  net::HttpStreamObserver* observer_ = nullptr;
  std::size_t waiting_ = 0;
  std::size_t thrown_away_ = 0;  // of the answer
  bool complete_ = false;
  bool answered_ = false;
};

class Mirrors {
 public:
  explicit Mirrors(WorkerContext& worker);
  ~Mirrors();
  Mirrors(const Mirrors&) = delete;
  Mirrors& operator=(const Mirrors&) = delete;

  // The request as it is sent on, by its way's mirror. REQUIRES that there is one.
  [[nodiscard]] std::shared_ptr<MirrorFeed> begin(const HttpOrigin& from, const HttpCall& original);
  // Policy has changed.
  void recheck();

 private:
  struct Mirror;
  [[nodiscard]] bool admit(const Party& party);
  void leave(const Party& party);
  void ended(Mirror& mirror, bool complete);
  void count(const std::string& service, bool answered) const;

  WorkerContext& worker_;
  std::unordered_map<Mirror*, std::unique_ptr<Mirror>> running_;
  std::unordered_map<std::string, std::size_t> parties_;  // their mirrors, by name
};

}  // namespace mesh::proxy
