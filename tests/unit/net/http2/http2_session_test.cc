#include "net/http2/session.h"

#include "net/http2/output.h"
#include "tests/unit/net/http2/http2_fixture.h"

namespace mesh::net::http2_session_test {

using http2_frames::literal;

TEST_CASE("http2: agents do not repeat the name of a header whose value always changes") {
  const auto second_response_bytes = [](bool agent) {
    Http2Options options;
    options.agent_extensions = agent;
    RawPeer peer(options);
    for (const std::uint32_t id : {1U, 3U}) {
      peer.feed(frame(1, 5, id, get()));
      peer.output.clear();
      const std::string times = std::to_string(id);
      peer.server.requests.back()->stream->respond(std::vector<Http2Header>{{":status", "200"}, {"x-meshd-times", times}}, true);
      settle(peer.loop, 2);
    }
    return peer.output.size();
  };
  EXPECT_EQ(second_response_bytes(true), 14u);  // frame header, status, the name's index and the value
  EXPECT(second_response_bytes(false) > 20u);
}

TEST_CASE("http2: a request and its response carry headers, bodies and trailers both ways") {
  Pair pair;
  StreamRecord record;
  StreamRecord& at_server = pair.ask(record, false);
  EXPECT_EQ(at_server.head.get(":path"), "/");
  EXPECT_FALSE(at_server.ended);
  record.stream->send(Bytes(100'000, 'q'));
  record.stream->end(std::vector<Http2Header>{{"checksum", "1"}});
  REQUIRE(wait_for(pair.loop, [&] { return at_server.ended; }));
  EXPECT_EQ(at_server.body, Bytes(100'000, 'q'));
  EXPECT_EQ(at_server.trailers.get("checksum"), "1");
  at_server.stream->respond(kOk, false);
  at_server.stream->send(Bytes("part one, "));
  at_server.stream->send(Bytes(200'000, 'a'));
  at_server.stream->end(std::vector<Http2Header>{{"grpc-status", "0"}});
  REQUIRE(wait_for(pair.loop, [&] { return record.ended; }));
  EXPECT_EQ(record.head.get(":status"), "200");
  EXPECT_EQ(record.body.size(), 200'010u);
  EXPECT_EQ(record.trailers.get("grpc-status"), "0");
  REQUIRE(wait_for(pair.loop, [&] { return pair.client.session->streams() == 0 && pair.server.session->streams() == 0; }));
  EXPECT_FALSE(record.reset.has_value());
  EXPECT_FALSE(at_server.reset.has_value());
}

TEST_CASE("http2: what is not consumed fills the stream's window and stops its sender alone") {
  Http2Options options;
  options.stream_window_bytes = 64 * 1024;
  Pair pair({}, options);
  pair.server.consume_at_once = false;
  StreamRecord slow, fast;
  StreamRecord& slow_at_server = pair.ask(slow, false);
  while (slow.stream->send(Bytes(64 * 1024, 's'))) continue;
  REQUIRE(wait_for(pair.loop, [&] { return slow_at_server.body.size() == 64 * 1024; }));
  pair.server.consume_at_once = true;
  StreamRecord& fast_at_server = pair.ask(fast, false);
  for (int n = 0; n < 32; ++n) fast.stream->send(Bytes(64 * 1024, 'f'));
  REQUIRE(wait_for(pair.loop, [&] { return fast_at_server.body.size() == 32 * 64 * 1024; }));
  EXPECT_EQ(slow_at_server.body.size(), 64u * 1024);
  EXPECT_EQ(slow.writable, 0);
  slow_at_server.consume_at_once = true;
  slow_at_server.stream->consume(slow_at_server.body.size());
  REQUIRE(wait_for(pair.loop, [&] { return slow.writable == 1; }));
}

TEST_CASE("http2: a reset frees the stream's queue before it is sent") {
  Pair pair({}, {});
  StreamRecord sender;
  const StreamRecord& receiver = pair.ask(sender, false);
  sender.stream->send(Bytes(100'000, 'x'));
  sender.stream->reset(Http2Error::Cancel);
  EXPECT_EQ(sender.stream->queued_bytes(), 0U);
  REQUIRE(wait_for(pair.loop, [&] { return receiver.reset == Http2Error::Cancel; }));
}

TEST_CASE("http2: all that waits unconsumed on one connection is bounded") {
  Http2Options options;
  options.stream_window_bytes = 64 * 1024;
  options.connection_window_bytes = 128 * 1024;
  options.held_bytes_max = 256 * 1024;
  Pair pair({}, options);
  pair.server.consume_at_once = false;
  std::vector<StreamRecord> records(20);
  for (auto& record : records) {
    pair.ask(record, false);
    record.stream->send(Bytes(64 * 1024, 'x'));
  }
  const auto held = [&] {
    std::size_t bytes = 0;
    for (const auto& one : pair.server.requests) bytes += one->body.size();
    return bytes;
  };
  REQUIRE(wait_for(pair.loop, [&] { return held() >= 256 * 1024; }));
  settle(pair.loop, 20);
  EXPECT_LE(held(), 256u * 1024 + 128 * 1024);
  for (const auto& one : pair.server.requests) {
    one->consume_at_once = true;
    one->stream->consume(one->body.size());
  }
  REQUIRE(wait_for(pair.loop, [&] { return held() == 20 * 64 * 1024; }));
}

TEST_CASE("http2: a stream that queues beyond the connection's limit is reset, the others go on") {
  Http2Options options;
  options.queue_bytes_max = 1024 * 1024;
  Pair pair(options);
  StreamRecord greedy, modest;
  StreamRecord& at_server = pair.ask(greedy, false);
  pair.ask(modest, false);
  for (int n = 0; n < 40; ++n) greedy.stream->send(Bytes(64 * 1024, 'g'));
  EXPECT_FALSE(greedy.reset.has_value());
  REQUIRE(wait_for(pair.loop, [&] { return greedy.reset && at_server.reset; }));
  EXPECT_EQ(greedy.reason->code, Code::Overloaded);
  EXPECT_EQ(at_server.reset, Http2Error::EnhanceYourCalm);
  modest.stream->send(Bytes("still fine"));
  REQUIRE(wait_for(pair.loop, [&] { return pair.server.requests[1]->body == "still fine"; }));
}

TEST_CASE("http2: requests over the peer's limit of streams wait their turn; a waiting one can be cancelled") {
  Http2Options options;
  options.streams_max = 1;
  Pair pair({}, options);
  StreamRecord first, second, third;
  StreamRecord& at_server = pair.ask(first);
  second.stream = pair.client.session->request(kGet, second, true);
  third.stream = pair.client.session->request(kGet, third, true);
  settle(pair.loop, 10);
  EXPECT_EQ(pair.server.requests.size(), 1u);
  second.stream.reset();
  at_server.stream->respond(kOk, true);
  REQUIRE(wait_for(pair.loop, [&] { return pair.server.requests.size() == 2; }));
  pair.server.requests[1]->stream->respond(kOk, true);
  REQUIRE(wait_for(pair.loop, [&] { return third.ended; }));
  EXPECT_FALSE(second.ended);
}

TEST_CASE("http2: headers over the limit reset their stream") {
  Pair pair;
  StreamRecord large, small;
  const std::string value(40'000, 'h');
  auto head = kGet;
  head.push_back({"x-large", value});
  large.stream = pair.client.session->request(head, large, true);
  REQUIRE(wait_for(pair.loop, [&] { return large.reset.has_value(); }));
  EXPECT_EQ(large.reset, Http2Error::EnhanceYourCalm);
  EXPECT(pair.server.requests.empty());
  pair.ask(small);
}

TEST_CASE("http2: a server may answer before the request is complete; the rest is given up") {
  Pair pair;
  StreamRecord record;
  StreamRecord& at_server = pair.ask(record, false);
  record.stream->send(Bytes(10 << 20, 'x'));
  at_server.stream->respond(kOk, true);
  at_server.stream.reset();
  REQUIRE(wait_for(pair.loop, [&] { return record.ended && record.reset; }));
  EXPECT_EQ(record.reset, Http2Error::NoError);
}

TEST_CASE("http2: a delayed decline discards the upload, and resets a client that never ends it") {
  Pair pair;
  StreamRecord record;
  StreamRecord& at_server = pair.ask(record, false);
  at_server.stream->delay_decline();
  at_server.stream->respond(kOk, true);
  at_server.stream.reset();
  REQUIRE(wait_for(pair.loop, [&] { return record.ended; }));
  EXPECT_FALSE(record.reset.has_value());
  record.stream->send(Bytes(1 << 20, 'x'));
  REQUIRE(wait_for(pair.loop, [&] { return record.reset.has_value(); }));
  EXPECT_EQ(record.reset, Http2Error::NoError);
}

TEST_CASE("http2: shut_down of a server finishes running streams and then ends in order") {
  Pair pair;
  StreamRecord record;
  StreamRecord& at_server = pair.ask(record);
  pair.server.session->shut_down(pair.loop.now() + kTestPatience);
  REQUIRE(wait_for(pair.loop, [&] { return pair.client.going_away; }));
  EXPECT_FALSE(pair.client.session->accepting());
  EXPECT_FALSE(pair.client.closed.has_value());
  at_server.stream->respond(kOk, true);
  REQUIRE(wait_for(pair.loop, [&] { return record.ended && pair.client.closed && pair.server.closed; }));
  EXPECT(pair.client.closed->ok());
  EXPECT(pair.server.closed->ok());
}

TEST_CASE("http2: shut_down of a client lets its streams finish") {
  Pair pair;
  StreamRecord record;
  StreamRecord& at_server = pair.ask(record);
  pair.client.session->shut_down(pair.loop.now() + kTestPatience);
  settle(pair.loop);
  at_server.stream->respond(kOk, true);
  REQUIRE(wait_for(pair.loop, [&] { return record.ended && pair.client.closed && pair.server.closed; }));
  EXPECT(pair.client.closed->ok());
}

TEST_CASE("http2: a connection without streams goes after its idle time") {
  Http2Options options;
  options.idle_time_max = milliseconds(20);
  Pair pair({}, options);
  REQUIRE(wait_for(pair.loop, [&] { return pair.client.closed && pair.server.closed; }));
  EXPECT(pair.server.closed->ok());
}

TEST_CASE("http2: close resets every stream with its reason, later") {
  Pair pair;
  StreamRecord record;
  pair.ask(record);
  pair.client.session->close(error(Code::Denied, "the certificate was revoked"));
  EXPECT_FALSE(record.reset.has_value());
  REQUIRE(wait_for(pair.loop, [&] { return pair.client.closed.has_value(); }));
  EXPECT_EQ(record.reason->code, Code::Denied);
  EXPECT_EQ(pair.client.closed->error().code, Code::Denied);
}

TEST_CASE("http2: the session may be destroyed in any call of a stream's observer") {
  for (int at = 1; at <= 5; ++at) {
    Pair pair;
    StreamRecord record;
    int events = 0;
    record.on_event = [&] {
      if (++events != at) return;
      record.stream.reset();
      pair.client.session.reset();
    };
    StreamRecord& at_server = pair.ask(record);
    at_server.stream->respond(kOk, false);
    at_server.stream->send(Bytes("x"));
    at_server.stream->end(std::vector<Http2Header>{{"t", "1"}});
    REQUIRE(wait_for(pair.loop, [&] { return events >= std::min(at, 4); }));
    settle(pair.loop);
    EXPECT_FALSE(pair.client.closed.has_value());
  }
}

TEST_CASE("http2: the server's session may be destroyed when a request arrives") {
  Pair pair;
  pair.server.on_each = [&](StreamRecord& record) {
    record.stream.reset();
    pair.server.session.reset();
  };
  StreamRecord record;
  record.stream = pair.client.session->request(kGet, record, true);
  REQUIRE(wait_for(pair.loop, [&] { return record.reset && pair.client.closed; }));
  EXPECT_EQ(pair.client.closed->error().code, Code::Unavailable);
}

TEST_CASE("http2: frames that carry nothing end the session when there are too many") {
  const auto flooded = [](const Bytes& one) {
    RawPeer peer;
    peer.feed(frame(1, 4, 1, get()));
    REQUIRE_EQ(peer.server.requests.size(), 1u);
    Bytes many;
    for (int n = 0; n < 1000; ++n) many += one;
    for (int n = 0; n < 20 && !peer.server.closed; ++n) peer.feed(many);
    REQUIRE(peer.server.closed.has_value());
    EXPECT(peer.gone);
    EXPECT_LT(peer.output.size(), 200'000u);
    return peer.server.closed->error().code;
  };
  EXPECT_EQ(flooded(frame(6, 0, 0, "12345678")), Code::Overloaded);        // PING
  EXPECT_EQ(flooded(frame(4, 0, 0, "")), Code::Overloaded);                // SETTINGS
  EXPECT_EQ(flooded(frame(0, 0, 1, "")), Code::Overloaded);                // empty DATA
  EXPECT_EQ(flooded(frame(8, 0, 0, Bytes("\0\0\0\1", 4))), Code::Overloaded);  // WINDOW_UPDATE
  EXPECT_EQ(flooded(frame(2, 0, 1, Bytes("\0\0\0\0\1", 5))), Code::Overloaded);  // PRIORITY
}

TEST_CASE("http2: a peer that has a few frames for each exchange is no flood, however many exchanges there are") {
  RawPeer peer;
  peer.server.on_each = [](StreamRecord& one) { one.stream->respond(kOk, true); };
  const Bytes beside = frame(8, 0, 0, Bytes("\0\0\0\1", 4)) + frame(6, 0, 0, "12345678");
  std::uint32_t id = 1;
  for (int n = 0; n < 100; ++n) {
    Bytes many;
    for (int k = 0; k < 100; ++k, id += 2) many += frame(1, 5, id, get()) + beside;
    peer.feed(many);
  }
  EXPECT_EQ(peer.server.requests.size(), 10'000u);
  EXPECT_FALSE(peer.server.closed.has_value());
}

TEST_CASE("http2: an empty frame that ends its stream is no frame too many") {
  RawPeer peer;
  peer.server.on_each = [](StreamRecord& one) { one.stream->respond(kOk, true); };
  std::uint32_t id = 1;
  for (int n = 0; n < 100; ++n) {
    Bytes many;
    for (int k = 0; k < 120; ++k, id += 2) many += frame(1, 4, id, get()) + frame(0, 1, id, "");
    peer.feed(many);
  }
  EXPECT_EQ(peer.server.requests.size(), 12'000u);
  EXPECT_FALSE(peer.server.closed.has_value());
}

TEST_CASE("http2: streams opened and reset at once end the session when there are too many") {
  Http2Options options;
  options.resets_burst = 10;
  RawPeer peer(options);
  for (std::uint32_t id = 1; id < 200 && !peer.server.closed; id += 2)
    peer.feed(frame(1, 5, id, get()) + frame(3, 0, id, Bytes("\0\0\0\x8", 4)));
  REQUIRE(peer.server.closed.has_value());
  EXPECT_FALSE(peer.server.closed->ok());
  EXPECT_LE(peer.server.requests.size(), 20u);
}

TEST_CASE("http2: a stream whose handle is dropped at its end is complete, not reset") {
  Http2Options options;
  options.resets_burst = 5;
  Pair pair({}, options);
  pair.server.on_each = [](StreamRecord& record) {
    record.stream->respond(kOk, true);
    record.stream.reset();
  };
  for (int n = 0; n < 50; ++n) {
    StreamRecord record;
    record.on_event = [&] {
      if (record.ended) record.stream.reset();
    };
    record.stream = pair.client.session->request(kGet, record, true);
    REQUIRE(wait_for(pair.loop, [&] { return record.ended || record.reset; }));
    EXPECT(record.ended);
  }
  settle(pair.loop);
  EXPECT_FALSE(pair.client.closed.has_value());
}

TEST_CASE("http2: a connection that the peer ends for a reason has not ended in order") {
  Http2Options options;
  options.resets_burst = 5;
  options.resets_per_second = 1;
  Pair pair({}, options);
  for (int n = 0; n < 50 && !pair.client.closed; ++n) {
    StreamRecord record;
    record.stream = pair.client.session->accepting() ? pair.client.session->request(kGet, record, true) : nullptr;
    settle(pair.loop);
  }
  REQUIRE(wait_for(pair.loop, [&] { return pair.client.closed.has_value(); }));
  EXPECT_EQ(pair.client.closed->error().code, Code::Unavailable);
  EXPECT_NE(pair.client.closed->error().message.find("INTERNAL_ERROR"), std::string::npos);
}

TEST_CASE("http2: a frame larger than announced, and a header block without end, end the session") {
  RawPeer large;
  large.feed(frame(1, 4, 1, get()) + frame(0, 0, 1, Bytes(64 * 1024 + 1, 'x')));
  EXPECT(large.server.closed.has_value());
  RawPeer endless;
  Bytes block = frame(1, 0, 1, get());
  for (int n = 0; n < 1000; ++n) block += frame(9, 0, 1, literal("x", Bytes(100, 'y')));
  endless.feed(block);
  EXPECT(endless.server.requests.empty());
}

TEST_CASE("http2: resets that a peer calls for and does not read end the session") {
  RawPeer peer;
  peer.stream->blocked = true;
  std::uint32_t id = 1;
  for (int n = 0; n < 20 && !peer.server.closed; ++n) {
    Bytes many;
    for (int k = 0; k < 1000; ++k, id += 2) many += frame(1, 5, id, get());
    peer.feed(many);
  }
  REQUIRE(peer.server.closed.has_value());
  EXPECT_EQ(peer.server.closed->error().code, Code::Overloaded);
}

TEST_CASE("http2: a ping and a window for each small message, as gRPC sends them, are no flood") {
  RawPeer peer;
  peer.feed(frame(1, 5, 1, get()));
  Http2Stream& stream = *peer.server.requests.back()->stream;
  stream.respond(kOk, false);
  for (int n = 0; n < 10'000 && !peer.server.closed; ++n) {
    stream.send_copy("x");
    peer.feed(frame(8, 0, 0, http2_frames::number(1)) + frame(6, 0, 0, "12345678"));
  }
  EXPECT_FALSE(peer.server.closed.has_value());
}

TEST_CASE("http2: after a ping is acknowledged, the next one follows the interval, not the timeout") {
  Http2Options options;
  options.keepalive_interval = milliseconds(10);
  options.keepalive_time_max = hours(1);
  RawPeer peer(options);
  const auto pings = [&] { return std::ranges::count(http2_frames::frames_in(peer.output), http2_frames::kPing, &http2_frames::Frame::type); };
  for (int count = 1; count <= 3; ++count) {
    REQUIRE(wait_for(peer.loop, [&] { return pings() >= count; }));
    peer.feed(frame(http2_frames::kPing, 1, 0, Bytes(8, '\0')));
  }
}

TEST_CASE("http2: tiny and large pieces of a body leave in order") {
  SendQueue queue;
  Bytes all, output;
  for (std::size_t n = 0; n < 9000; ++n) {
    const Bytes piece(n % 4000 == 1 ? 5000 : 1, static_cast<char>('a' + n % 26));
    queue.push(ByteView(piece));
    all += piece;
  }
  WriteBatch batch;
  while (queue.bytes() != 0) queue.move_to(batch, std::min<std::size_t>(queue.bytes(), 777));
  Loop loop("test");
  MemoryStream stream(loop, output);
  batch.write_to(stream);
  EXPECT(output == all);
}

TEST_CASE("http2: a client that does not get as far as its settings is let go") {
  Loop loop("test");
  Bytes output;
  End server;
  Http2Options options;
  options.settings_time_max = milliseconds(10);
  options.keepalive_interval = hours(1);
  server.session = std::make_unique<Http2Session>(std::make_unique<MemoryStream>(loop, output), Http2Session::Role::Server, options, server, "PRI ");
  REQUIRE(wait_for(loop, [&] { return server.closed.has_value(); }));
  EXPECT_EQ(server.closed->error().code, Code::Timeout);
}

TEST_CASE("http2: a drain waits for a client that has not come to its ping yet, and until it has the last byte") {
  Http2Options options;
  options.keepalive_interval = hours(1);
  options.keepalive_time_max = milliseconds(10);
  RawPeer peer(options);
  peer.feed(frame(1, 5, 1, get()));
  peer.server.session->shut_down(kNever);
  const auto goaways = [&] { return std::ranges::count(http2_frames::frames_in(peer.output), http2_frames::kGoaway, &http2_frames::Frame::type); };
  REQUIRE(wait_for(peer.loop, [&] { return goaways() == 2 || peer.server.closed; }));
  REQUIRE_FALSE(peer.server.closed.has_value());
  peer.server.requests.back()->stream->respond(kOk, true);
  settle(peer.loop);
  peer.stream->blocked = true;
  EXPECT_FALSE(peer.loop.run_until([&] { return peer.server.closed.has_value(); }, milliseconds(2200)));
  if (!peer.gone) peer.stream->feed_end();
  EXPECT(peer.server.closed->ok());
}

TEST_CASE("http2: a new stream does not wait for older bulk streams") {
  const Http2Options options{.connection_window_bytes = 65'535, .paced = true};
  Pair pair(options, options);
  std::array<StreamRecord, 3> clients;
  std::array<StreamRecord*, 3> senders{}, receivers{};
  for (std::size_t n = 0; n < clients.size(); ++n) {
    senders[n] = &clients[n];
    receivers[n] = &pair.ask(clients[n], false);
    receivers[n]->stream->respond(kOk, false);
  }
  SUBCASE("uploads") {}
  SUBCASE("downloads") { std::swap(senders, receivers); }
  settle(pair.loop);
  std::size_t ahead = 0;
  receivers[2]->on_event = [&] { ahead = receivers[0]->body.size() + receivers[1]->body.size(); };
  const Bytes bulk(2 * 1024 * 1024, 'x');
  for (StreamRecord* sender : senders) {
    sender->stream->send_copy(sender == senders[2] ? "small" : bulk);
    sender->stream->end();
  }
  REQUIRE(wait_for(pair.loop, [&] { return std::ranges::all_of(receivers, &StreamRecord::ended); }));
  EXPECT_LE(ahead, 2 * Http2Options().frame_bytes_max);
  EXPECT((receivers[0]->body == bulk && receivers[1]->body == bulk && receivers[2]->body == "small"));
}

TEST_CASE("http2: between agents, the receiver of a body sends heartbeats at a limited rate") {
  for (const bool paced : {false, true}) {
    RawPeer peer({.paced = paced, .keepalive_interval = hours(1)});
    peer.feed(frame(1, 4, 1, get()));
    for (int n = 0; n < 3; ++n) peer.feed(frame(0, 0, 1, Bytes(2000, 'x')));
    EXPECT_EQ(std::ranges::count(http2_frames::frames_in(peer.output), 6, &http2_frames::Frame::type), paced ? 1 : 0);
  }
}

TEST_CASE("http2: a relayed connection's window grows with the input and is not refilled once that slows down") {
  RawPeer peer({.connection_window_bytes = 65'535, .relayed_window_bytes_max = 100'000});
  peer.feed(frame(1, 4, 1, get()));
  const auto credit_after = [&](int frames) {
    Bytes input;
    for (int n = 0; n < frames; ++n) input += frame(0, 0, 1, Bytes(15'000, 'x'));
    peer.output.clear();
    peer.feed(input);
    std::size_t credit = 0;
    for (const auto& sent : http2_frames::frames_in(peer.output))
      if (sent.type == 8 && sent.stream == 0) credit += read_be32(sent.payload);
    return credit;
  };
  EXPECT_EQ(credit_after(4), 100'000 - 5'535);
  (void)peer.loop.run_until([] { return false; }, milliseconds(510));
  settle(peer.loop);
  EXPECT_EQ(credit_after(2), 0);
}

TEST_CASE("http2: between agents, unanswered heartbeats mark a session as backlogged") {
  RawPeer peer({.paced = true, .keepalive_interval = milliseconds(2), .keepalive_time_max = hours(1)});
  peer.feed(frame(1, 4, 1, get()));
  for (int n = 0; n < 5 && peer.server.session->load(false) != Http2Load::Blocked; ++n) {
    (void)peer.loop.run_until([] { return false; }, milliseconds(2));
    settle(peer.loop);
    peer.feed(frame(0, 0, 1, Bytes(2000, 'x')));
  }
  EXPECT((peer.server.session->load(false) == Http2Load::Blocked));
  const Bytes ack = frame(6, 1, 0, '\1' + Bytes(7, '\0'));
  peer.feed(ack + ack);  // this input may cause another heartbeat
  EXPECT((peer.server.session->load(false) == Http2Load::Clear));
}

TEST_CASE("http2: between agents, a drained session stays open while heartbeats arrive") {
  RawPeer peer({.paced = true, .keepalive_interval = seconds(1), .keepalive_time_max = milliseconds(900)});
  peer.server.session->shut_down(kNever);
  peer.feed(frame(6, 1, 0, Bytes(8, '\0')));
  const auto closed = [&] { return peer.server.closed.has_value(); };
  for (int n = 0; n < 22; ++n) {
    peer.feed(frame(6, 0, 0, Bytes(8, '\1')));
    REQUIRE_FALSE(peer.loop.run_until(closed, milliseconds(100)));
  }
  REQUIRE(wait_for(peer.loop, closed));
  EXPECT(peer.server.closed->ok());
}

}  // namespace mesh::net::http2_session_test
