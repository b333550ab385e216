// The content of bodies and trailers, and their sending and verification. All bodies are parts of one
// sequence of gRPC messages, so that they cost neither generation nor copies.
#pragma once

#include <functional>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

inline constexpr std::size_t kMessageBytes = 512;  // with gRPC's prefix
inline constexpr std::size_t kBodyBytesMax = 5'120'000;

// Each request and each of its responses has different content.
class Content {
 public:
  static Content of_request(const Call& call) { return Content(call.id * 32); }
  static Content of_response(const Call& call, std::size_t arrival) {
    return Content(call.id * 32 + 1 + arrival);
  }

  [[nodiscard]] ByteView bytes(std::size_t offset, std::size_t size) const;
  [[nodiscard]] Fields trailers(const Body& body) const;
  // Whether the received trailers have this content's, and no other's.
  [[nodiscard]] bool matches(const Body& body, const Fields& trailers) const;

 private:
  explicit Content(std::size_t number) : number_(number) {}

  std::size_t number_;
};

// Sends the pieces of a body, each when the previous one has left and its delay has passed.
class BodySender {
 public:
  // `finish` ends or breaks the message. `joins_end` allows it to follow the last piece immediately.
  struct Job {
    const Body& body;
    Content content;
    std::function<void()> finish;
    bool joins_end = true;
  };

  BodySender(Clock& clock, Exchange& exchange, Transfer& transfer, Job job);

  // Call it when the headers have been sent, and after each Exchange::Observer::on_sent().
  void proceed();
  void stop() { stopped_ = true; }

 private:
  void send_next();

  Clock& clock_;
  Exchange& exchange_;
  Transfer& transfer_;
  const Job job_;
  std::size_t next_ = 0;
  bool stopped_ = false;
};

// Reports a violation if the proxy has taken too much of a body whose receiver has read almost nothing.
void check_backpressure(const Call& call, const Transfer& transfer, std::size_t received);

}  // namespace mesh::proxy_sim
