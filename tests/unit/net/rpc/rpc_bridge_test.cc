#include "net/rpc/rpc_bridge.h"

#include <algorithm>
#include <deque>

#include "tests/unit/net/rpc/rpc_fixture.h"

namespace mesh::net::rpc_bridge_test {

constexpr RpcMethod kHigh{"/test.Service/High"};
constexpr RpcMethod kNormal{"/test.Service/Normal"};
constexpr RpcMethod kLow{"/test.Service/Low"};

// HTTP/2 leads to the bridge on `client`. The loop `back` runs only when a test runs it.
struct Bridged {
  explicit Bridged(RpcBridgeLimits limits = {}) : bridge(client, back.ref(), target, limits) {
    for (const std::string_view path : handlers.paths())
      bridge.serve(front, {path}, handlers.shape(path), RpcPriority::Normal);
    for (const auto& [method, priority] :
         {std::pair(kHigh, RpcPriority::High), {kNormal, RpcPriority::Normal}, {kLow, RpcPriority::Low}}) {
      handlers.handle(method, [this, path = method.path](RpcRequest /*request*/, RpcReply reply) {
        dispatched.push_back(path);
        reply.finish(Bytes());
      });
      bridge.serve(front, method, RpcServer::Shape::Unary, priority);
    }
    front.handle(kUnknown, [](RpcRequest /*request*/, RpcReply reply) { reply.finish(Bytes()); });
    channel = http2_channel(connect_to(client, port.sockets->local()));
  }
  ~Bridged() { service.drop(); }
  Bridged(const Bridged&) = delete;
  Bridged& operator=(const Bridged&) = delete;

  void call(RpcMethod method, std::size_t count, const Bytes& body = {}) {
    for (std::size_t i = 0; i < count; ++i) ask(*this, answers.emplace_back(), method, body);
  }
  // Returns once the bridge has received every earlier call.
  void arrive() {
    Answer marker;
    ask(*this, marker, kUnknown, "");
    REQUIRE(wait_for(client, [&] { return marker.done(); }));
  }
  static void turn(Loop& loop) {
    bool ran = false;
    loop.post([&ran] { ran = true; });
    REQUIRE(wait_for(loop, [&] { return ran; }));
  }
  bool run_both(const std::function<bool()>& done) {
    for (const MonoTime end = client.now() + kTestPatience; !done() && client.now() < end;) {
      turn(back);
      turn(client);
    }
    return done();
  }
  bool finish() {
    return run_both([this] { return std::ranges::all_of(answers, &Answer::done); });
  }
  [[nodiscard]] std::ptrdiff_t shed() const {
    return std::ranges::count_if(answers, [](const Answer& answer) {
      return answer.done() && !answer.result->ok() && answer.result->error().code == Code::Overloaded;
    });
  }

  Loop client{"front"};
  Loop back{"back"};
  RpcServer handlers;
  TestService service{handlers};
  LocalRpcListener target{back, handlers};
  RpcServer front;
  RpcBridge bridge;
  Http2Server port{client, front};
  std::unique_ptr<RpcChannel> channel;
  std::deque<Answer> answers;
  std::vector<std::string_view> dispatched;
};

TEST_CASE("rpc bridge: the handler sees the caller, and the caller gets the handler's result") {
  Bridged rig;
  rig.call(kWho, 1);
  rig.call(kFail, 1);
  rig.call(kDrop, 1);
  REQUIRE(rig.finish());
  EXPECT_EQ(**rig.answers[0].result, "2 node-7");
  EXPECT_EQ(rig.answers[1].result->error().message, "as asked");
  EXPECT_EQ(rig.answers[2].result->error().code, Code::Unavailable);
}

TEST_CASE("rpc bridge: a burst reaches the other loop one window at a time") {
  Bridged rig({.window = 8});
  rig.call(kNormal, 100);
  rig.arrive();
  Bridged::turn(rig.back);
  EXPECT_EQ(rig.dispatched.size(), 8U);
  REQUIRE(rig.finish());
  EXPECT_EQ(rig.dispatched.size(), 100U);
  EXPECT_EQ(rig.shed(), 0);
}

TEST_CASE("rpc bridge: a call of high priority overtakes a backlog, which still makes progress") {
  Bridged rig({.low_priority_wait = kTestPatience, .window = 8});
  rig.call(kLow, 100);
  rig.call(kNormal, 100);
  rig.call(kHigh, 100);
  rig.arrive();
  REQUIRE(rig.finish());
  const auto first = std::span(rig.dispatched).subspan(40, 100);  // four rounds with all queues full
  EXPECT_EQ(std::ranges::count(first, kHigh.path), 64);
  EXPECT_EQ(std::ranges::count(first, kNormal.path), 32);
  EXPECT_EQ(std::ranges::count(first, kLow.path), 4);
}

TEST_CASE("rpc bridge: only calls of low priority are shed for their age") {
  Bridged rig({.low_priority_wait = Duration::zero(), .window = 2});
  rig.call(kNormal, 10);
  rig.call(kLow, 10);
  rig.arrive();
  REQUIRE(rig.finish());
  EXPECT_EQ(rig.shed(), 10);
  EXPECT_EQ(rig.dispatched, std::vector(10, kNormal.path));
}

TEST_CASE("rpc bridge: unanswered paced or low-priority calls hold back only their own kind") {
  RpcPriority priority = RpcPriority::Low;
  RpcBridgeLimits limits{.low_priority_wait = kTestPatience, .low_priority_started = 3};
  SUBCASE("low") {}
  SUBCASE("paced, which are never shed") {
    priority = RpcPriority::Paced;
    limits = {.low_priority_wait = Duration::zero(), .paced_started = 3};
  }
  Bridged rig(limits);
  std::deque<RpcReply> held;
  constexpr RpcMethod kSlow{"/test.Service/Slow"};
  rig.handlers.handle(kSlow,
                      [&held](RpcRequest /*request*/, RpcReply reply) { held.push_back(std::move(reply)); });
  rig.bridge.serve(rig.front, kSlow, RpcServer::Shape::Unary, priority);
  rig.call(kSlow, 5);
  rig.call(kNormal, 1);
  REQUIRE(rig.run_both([&] { return rig.answers.back().done(); }));
  EXPECT_EQ(held.size(), 3U);
  held[0].finish(Bytes());
  held[1].finish(Bytes());
  EXPECT(rig.run_both([&] { return held.size() == 5; }));
}

TEST_CASE("rpc bridge: calls of low priority expire while none may start") {
  Bridged rig({.low_priority_wait = Duration::zero(), .low_priority_started = 0});
  rig.call(kLow, 3);
  rig.call(kNormal, 1);
  REQUIRE(rig.finish());
  EXPECT_EQ(rig.shed(), 3);
}

TEST_CASE("rpc bridge: a full queue rejects calls of its own priority only") {
  Bridged rig({.queued_calls = 5, .queued_bytes = 100, .window = 2});
  rig.call(kNormal, 10);
  rig.call(kHigh, 3, Bytes(50, 'x'));
  rig.arrive();
  REQUIRE(rig.finish());
  EXPECT_EQ(std::ranges::count(rig.dispatched, kNormal.path), 2 + 5);
  EXPECT_EQ(std::ranges::count(rig.dispatched, kHigh.path), 2);
  EXPECT_EQ(rig.shed(), 3 + 1);
}

TEST_CASE("rpc bridge: a cancelled call is withdrawn from its queue or its handler") {
  Bridged rig({.window = 1});
  rig.call(kPark, 1);
  rig.call(kNormal, 1);
  rig.arrive();
  rig.answers.clear();
  rig.arrive();
  rig.call(kHigh, 1);
  REQUIRE(rig.finish());
  EXPECT_EQ(rig.service.cancelled, 1);
  EXPECT_EQ(rig.dispatched, std::vector{kHigh.path});
}

TEST_CASE("rpc bridge: a stream that had to wait keeps its messages and its half-close") {
  Bridged rig({.window = 1});
  rig.call(kNormal, 1);
  Recorder recorder;
  const auto stream = rig.channel->open(kMirror, "word", recorder);
  stream->send(share("a"));
  stream->end_sending();
  rig.arrive();
  REQUIRE(rig.run_both([&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.messages, (std::vector<std::string>{"first word", "re: a"}));
  EXPECT(recorder.end->ok());
}

TEST_CASE("rpc bridge: a paused client stops the handler, and a closed stream reaches it") {
  Bridged rig;
  Recorder recorder;
  auto stream = rig.channel->open(kHold, "", recorder);
  stream->pause();
  REQUIRE(rig.run_both([&] { return rig.service.held_total == 1; }));
  const SharedBytes message = share(Bytes(std::size_t{256} << 10, 'm'));
  std::size_t sent = 0;
  bool has_room = true;
  for (int turn = 0, writable = 0; turn < 200; ++turn) {
    if (has_room || writable != rig.service.writable) {
      writable = rig.service.writable;
      has_room = rig.service.held->send(message);
      ++sent;
    }
    Bridged::turn(rig.client);
    Bridged::turn(rig.back);
  }
  EXPECT_LE(sent * message->size(), 4 * kRpcStreamHighMarkBytes);
  stream->resume();
  REQUIRE(rig.run_both([&] { return recorder.messages.size() == sent; }));
  stream.reset();
  EXPECT(rig.run_both([&] { return rig.service.closed == 1; }));
}

}  // namespace mesh::net::rpc_bridge_test
