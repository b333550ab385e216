// Taps: who watches this host's requests and connections as they end (`meshctl tap`). Each tap says what it wants and takes it out of a
// queue of its own; what finds no room there is dropped, counted, and told with the next. Without a tap a request costs one look at a flag.
//
// Threads: any(), any_for_headers() and show() from the workers; open() and a Tap from whoever watches. Taps and each Tap may outlive each other.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "agent/proxy/end_report.h"
#include "agent/proxy/telemetry/metrics.h"
#include "base/mailbox.h"
#include "base/monitor.h"
#include "base/result.h"
#include "model/telemetry/tap.h"
#include "net/http1/message.h"

namespace mesh::proxy {

inline constexpr std::size_t kTapsMax = 8;
inline constexpr std::size_t kTapWaitingMax = 1000;
inline constexpr std::size_t kTapTextBytesMax = 512;     // of a path, of one header
inline constexpr std::size_t kTapHeadersMax = 32;        // of a request, of an answer

class Taps : public std::enable_shared_from_this<Taps> {
  struct Queue {
    explicit Queue(model::TapFilter wanted) : filter(std::move(wanted)) {}
    const model::TapFilter filter;
    Mailbox<model::Tapped> box{kTapWaitingMax};
    std::atomic<std::uint64_t> lost{0};
  };

 public:
  class Tap {
   public:
    Tap(std::shared_ptr<Taps> taps, std::shared_ptr<Queue> queue) : taps_(std::move(taps)), queue_(std::move(queue)) {}
    ~Tap();
    Tap(const Tap&) = delete;
    Tap& operator=(const Tap&) = delete;
    // Everything that has come since the call before. False: nothing.
    bool take(std::vector<model::Tapped>& out);

   private:
    std::shared_ptr<Taps> taps_;
    std::shared_ptr<Queue> queue_;
  };

  // Overloaded: there are kTapsMax.
  [[nodiscard]] Result<std::unique_ptr<Tap>> open(model::TapFilter wanted);

  [[nodiscard]] bool any() const { return open_.load(std::memory_order_relaxed) != 0; }
  [[nodiscard]] bool any_for_headers() const { return for_headers_.load(std::memory_order_relaxed) != 0; }

  // Who called whom, and how it ended.
  struct Ended {
    Direction direction;
    const std::string& source;
    const std::string& destination;
    const EndReport& report;
    Duration took;
    std::string_view instance{};  // set if the instance is on this host
    std::string_view listener{};  // GATEWAY:PORT, if a gateway received the request
  };
  struct Request {
    const net::HttpRequest& head;
    std::string path;  // without parameters
    int status;
    std::uint32_t tries;
    const std::string& endpoint;
    std::uint64_t sent;
    std::uint64_t received;
    const net::HttpHeaders* response_headers;  // may be null
  };
  void show(const Ended& ended, const Request& request, std::span<const std::string> token_headers) const;
  // Of a connection without HTTP.
  void show(const Ended& ended, model::TapEvent event, std::uint64_t sent, std::uint64_t received) const;

 private:
  using Queues = std::vector<std::shared_ptr<Queue>>;
  void close(const std::shared_ptr<Queue>& queue);
  void count(const Queues& all);
  [[nodiscard]] Queues wanting(const model::TapFacts& one) const;
  static void put(const Queues& queues, const model::Tapped& one);

  std::atomic<std::size_t> open_{0};
  std::atomic<std::size_t> for_headers_{0};
  Monitor<Queues> queues_;
};

// "NAME: VALUE" of each, with *** in place of what lets somebody in: credentials, cookies, keys, tokens, and what follows the path of an address.
[[nodiscard]] std::vector<std::string> headers_without_credentials(const net::HttpHeaders& headers, std::span<const std::string> token_headers = {});

}  // namespace mesh::proxy
