// An HttpStream that records what it is given, for testing one part of a call alone.
#pragma once

#include <optional>
#include <vector>

#include "net/http/stream.h"

namespace mesh::proxy {

struct RecordedStream final : net::HttpStream {
  void set_observer(net::HttpStreamObserver*) override {}
  void answer(net::HttpResponse head, bool ends) override {
    heads.push_back(std::move(head));
    if (ends) trailers.emplace();
  }
  bool send(ByteView data) override {
    body.append(data);
    return has_room;
  }
  void end(net::HttpHeaders fields) override { trailers = std::move(fields); }
  void consume(std::size_t bytes) override { consumed += bytes; }
  bool reset(net::Http2Error code) override {
    reset_code = code;
    return true;
  }
  [[nodiscard]] bool has_own_connection() const override { return http1; }

  std::vector<net::HttpResponse> heads;
  Bytes body;
  std::optional<net::HttpHeaders> trailers;  // set once it has ended
  std::optional<net::Http2Error> reset_code;
  std::size_t consumed = 0;
  bool has_room = true;
  bool http1 = false;
};

}  // namespace mesh::proxy
