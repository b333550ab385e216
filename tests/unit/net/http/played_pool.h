#pragma once

#include "net/http/pool.h"
#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/net/http2/http2_frames.h"
#include "tests/unit/net/memory_stream.h"

namespace mesh::net {

// A pool whose dials and servers are played by the test.
struct PlayedPool {
  explicit PlayedPool(const HttpPoolOptions& options)
      : pool(loop, options, [this](HttpClientPool::OnConnected done) {
          dials.push_back(std::move(done));
          return std::shared_ptr<void>();
        }) {}

  HttpRecord& request(std::size_t body_bytes = 0, const char* type = "application/grpc") {
    HttpRecord& record = requests.emplace_back();
    record.stream =
        pool.request(http_request("POST", "/", {{"Content-Type", type}}), body_bytes == 0, record);
    if (body_bytes != 0) record.stream->send(Bytes(body_bytes, 'x'));
    settle(loop);
    return record;
  }
  // Completes the newest dial.
  MemoryStream& connect() {
    REQUIRE(!dials.empty());
    auto stream = std::make_unique<MemoryStream>(loop, outputs.emplace_back());
    MemoryStream& server = *stream;
    HttpClientPool::OnConnected done = std::move(dials.back());
    dials.pop_back();
    done(std::unique_ptr<ByteStream>(std::move(stream)));
    server.feed(http2_frames::frame(http2_frames::kSettings, 0, 0, ""));
    settle(loop);
    return server;
  }
  [[nodiscard]] std::ptrdiff_t requests_on(std::size_t connection) const {
    const ByteView frames = ByteView(outputs[connection]).substr(http2_frames::kPreface.size());
    return std::ranges::count(http2_frames::frames_in(frames), http2_frames::kHeaders,
                              &http2_frames::Frame::type);
  }

  Loop loop{"test"};
  std::deque<Bytes> outputs;
  std::vector<HttpClientPool::OnConnected> dials;
  HttpClientPool pool;
  std::deque<HttpRecord> requests;
};

inline HttpPoolOptions played_options() {
  HttpPoolOptions options{.version = HttpPoolOptions::Version::Http2};
  options.http2.keepalive_interval = options.http2.keepalive_time_max = hours(1);
  options.http2.silence_timeout = options.connect_time_max = hours(1);
  return options;
}

}  // namespace mesh::net
