// An agent's connection delivers the same messages on the fast path as with nghttp2 alone. Bit 0 of the first
// byte: the input comes from a client, else from a server. The other bits choose where it is cut in two.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "net/http2/session.h"
#include "tests/fuzz/stream_feed.h"
#include "tests/unit/net/http2/http2_frames.h"

using namespace mesh;
using namespace mesh::net;

namespace {

// Writes down what its streams receive. A server responds to each complete request.
struct Transcript final : Http2SessionObserver, Http2StreamObserver {
  void on_request(std::unique_ptr<Http2Stream> stream, Http2Headers head, bool /*ended*/) override {
    on_headers(std::move(head), Headers::Head);
    streams.emplace_back(std::move(stream))->set_observer(this);
    unanswered = streams.back().get();
  }
  void on_headers(Http2Headers headers, Headers kind) override {
    for (const auto& [name, value] : headers.fields.fields()) text.append(name).append("=").append(value);
    text += fmt::format("[headers {} {}]", static_cast<int>(kind), headers.ends);
  }
  void on_data(ByteView data) override { text += data; }
  void on_end() override {
    text += "[end]";
    if (unanswered != nullptr) std::exchange(unanswered, nullptr)->respond({{{":status", "200"}}}, true);
  }
  void on_reset(Http2Error code, const Error& /*why*/) override {
    text += fmt::format("[reset {}]", static_cast<int>(code));
  }
  void on_closed(const Status& /*why*/) override {}

  std::string text;
  std::vector<std::unique_ptr<Http2Stream>> streams;
  Http2Stream* unanswered = nullptr;
};

struct Trial {
  bool server;
  ByteView first;
  ByteView second;
};

std::string transcript_of(Loop& loop, const Trial& trial, bool fast) {
  namespace h2 = http2_frames;
  Transcript transcript;
  Bytes output;
  bool gone = false;
  auto made = std::make_unique<MemoryStream>(loop, output);
  MemoryStream& peer = *made;
  peer.gone = &gone;
  const auto receive = [&](ByteView input) {
    turn(loop);
    if (!gone && !input.empty()) peer.feed(input);
    turn(loop);
  };
  const Http2Options options{.agent_extensions = true, .keepalive_interval = hours(1)};
  const auto role = trial.server ? Http2Session::Role::Server : Http2Session::Role::Client;
  Http2Session session(std::move(made), role, options, transcript);
  const Bytes offer = fast ? "\xf6\xd4" + h2::number(1) : "";
  const Bytes acknowledgment = h2::frame(h2::kSettings, h2::kAck, 0, "");
  const Bytes opening = h2::frame(h2::kSettings, 0, 0, offer) + acknowledgment +
                        h2::frame(h2::kWindow, 0, 0, h2::number(1 << 22));
  if (trial.server) {
    const Bytes table_size("\0\1", 2);
    receive(h2::kPreface + opening);
    receive(
        h2::frame(h2::kSettings, 0, 0, table_size + h2::number(0) + table_size + h2::number(4096) + offer));
  } else {
    transcript.streams.push_back(session.request({{{":method", "GET"}}}, transcript, true));
    receive(opening + h2::frame(h2::kHeaders, h2::kEnd | h2::kEndHeaders, 1, h2::literal(":status", "200")));
    if (fast) receive(acknowledgment);
    transcript.streams.push_back(session.request({{{":method", "GET"}}}, transcript, true));
  }
  receive(trial.first);
  receive(trial.second);
  return transcript.text;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static Loop loop("fuzz");
  const ByteView all(reinterpret_cast<const char*>(data), size);
  // Entering later discards the HPACK table, which only a client that means it can do without.
  if (all.empty() || all.find("\xf6\xd4") != ByteView::npos) return 0;
  const ByteView input = all.substr(1);
  const std::size_t cut = std::min<std::size_t>(data[0] >> 1, input.size());
  const Trial trial{(data[0] & 1) != 0, input.substr(0, cut), input.substr(cut)};
  CHECK(transcript_of(loop, trial, true) == transcript_of(loop, trial, false));
  return 0;
}
