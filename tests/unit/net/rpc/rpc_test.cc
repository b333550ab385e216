// The contract of net/rpc/rpc.h, held by every transport: a transport joins by a line in each_transport().
#include "net/rpc/rpc.h"

#include "tests/unit/net/rpc/rpc_tls_fixture.h"

namespace mesh::net::rpc_test {

using Contract = void (*)(Ends&);

template <class Transport>
void over(std::string_view transport, Contract contract) {
  INFO(transport);
  Transport ends;
  contract(ends);
}

void each_transport(Contract contract) {
  over<LocalOneLoop>("local, one loop", contract);
  over<LocalTwoLoops>("local, two loops", contract);
  over<Http2OneLoop>("HTTP/2, one loop", contract);
  over<Http2TwoLoops>("HTTP/2, two loops", contract);
  over<Http2Tls>("HTTP/2 over TLS", contract);
}

// A test case whose body is given `Ends& ends`, once for each transport.
#define RPC_CONTRACT(sentence) RPC_CONTRACT_AS(DOCTEST_ANONYMOUS(rpc_contract_), sentence)
#define RPC_CONTRACT_AS(function, sentence)          \
  static void function(Ends& ends);                  \
  TEST_CASE(sentence) { each_transport(&function); } \
  static void function(Ends& ends)

RPC_CONTRACT("rpc: calls are answered, not inside the call that started them") {
  Answer echo, fail, drop, unknown, who;
  ask(ends, echo, kEcho, Bytes("a\0b", 3));
  ask(ends, fail, kFail, "");
  ask(ends, drop, kDrop, "");
  ask(ends, unknown, kUnknown, "");
  ask(ends, who, kWho, "");
  EXPECT_FALSE(echo.done());
  REQUIRE(wait_for(ends.client, [&] {
    return echo.done() && fail.done() && drop.done() && unknown.done() && who.done();
  }));
  REQUIRE(echo.result->ok());
  EXPECT_EQ(**echo.result, Bytes("a\0b", 3));
  EXPECT_EQ(fail.result->error().code, Code::Conflict);
  EXPECT_EQ(fail.result->error().message, "as asked");
  EXPECT_EQ(drop.result->error().code, Code::Unavailable);
  EXPECT_EQ(unknown.result->error().code, Code::Unsupported);
  EXPECT_EQ(**who.result, "2 node-7");
}

RPC_CONTRACT("rpc: a call ends at its deadline and the handler hears of it") {
  Answer parked;
  ask(ends, parked, kPark, "", milliseconds(10));
  REQUIRE(wait_for(ends.client, [&] { return parked.done(); }));
  EXPECT_EQ(parked.result->error().code, Code::Timeout);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.cancelled == 1; }));
}

RPC_CONTRACT("rpc: destroying a call cancels it at both ends") {
  Answer parked;
  ask(ends, parked, kPark, "");
  REQUIRE(spin_until(ends.client, [&] { return ends.service.parked_total == 1; }));
  parked.call.reset();
  REQUIRE(spin_until(ends.client, [&] { return ends.service.cancelled == 1; }));
  EXPECT_FALSE(parked.done());
}

RPC_CONTRACT("rpc: an answer given later arrives") {
  Answer parked;
  ask(ends, parked, kPark, "");
  REQUIRE(spin_until(ends.client, [&] { return ends.service.parked_total == 1; }));
  ends.on_server([&ends] { std::exchange(ends.service.parked, nullptr)->finish(Bytes("late")); });
  REQUIRE(wait_for(ends.client, [&] { return parked.done(); }));
  EXPECT_EQ(**parked.result, "late");
}

static void expect_room_to_shrink(Ends& ends) {
  constexpr RpcMethod kLater{"/test.Service/Later"};
  std::vector<RpcReply> replies;
  ends.server.handle(kLater, [&](RpcRequest, RpcReply reply) { replies.push_back(std::move(reply)); });
  Answer one, two, three;
  for (Answer* answer : {&one, &two, &three}) ask(ends, *answer, kLater, "");
  REQUIRE(wait_for(ends.client, [&] { return replies.size() == 3; }));
  EXPECT(replies[2].room());
  replies[0].finish(Bytes(9 << 20, 'a'));
  replies[1].finish(Bytes(9 << 20, 'b'));
  EXPECT_FALSE(replies[2].room());
  REQUIRE(wait_for(ends.client, [&] { return one.done() && two.done(); }));
  EXPECT(replies[2].room());
}

TEST_CASE("rpc: a handler sees that its caller has not taken earlier answers") {
  over<LocalOneLoop>("local", &expect_room_to_shrink);
  over<Http2OneLoop>("HTTP/2", &expect_room_to_shrink);
}

TEST_CASE("rpc: answers that a local caller does not take are bounded") {
  LocalOneLoop ends;
  std::vector<Answer> answers(kRpcRepliesBytesMax / kRpcMessageBytesMax + 1);
  std::vector<RpcReply> replies;
  constexpr RpcMethod kLater{"/test.Service/Later"};
  ends.server.handle(kLater, [&](RpcRequest, RpcReply reply) { replies.push_back(std::move(reply)); });
  for (Answer& answer : answers) ask(ends, answer, kLater, "");
  REQUIRE(wait_for(ends.client, [&] { return replies.size() == answers.size(); }));
  for (RpcReply& reply : replies) reply.finish(Bytes(kRpcMessageBytesMax, 'x'));
  REQUIRE(wait_for(ends.client, [&] { return answers.back().done(); }));
  EXPECT(answers.front().result->ok());
  EXPECT_EQ(outcome_of(*answers.back().result), Code::Overloaded);
}

RPC_CONTRACT("rpc: a request over the size limit is refused without being sent") {
  Answer large;
  ask(ends, large, kEcho, Bytes(kRpcMessageBytesMax + 1, 'x'));
  EXPECT_FALSE(large.done());
  REQUIRE(wait_for(ends.client, [&] { return large.done(); }));
  EXPECT_EQ(large.result->error().code, Code::Invalid);
}

RPC_CONTRACT("rpc: a stream delivers its messages in order and its end once") {
  Recorder recorder;
  auto stream = ends.channel->open(kCount, "1000", recorder);
  EXPECT(recorder.messages.empty());
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  REQUIRE_EQ(recorder.messages.size(), 1000u);
  for (std::size_t n = 0; n < 1000; ++n) EXPECT_EQ(recorder.messages[n], std::to_string(n));
  EXPECT(recorder.end->ok());
}

RPC_CONTRACT("rpc: an unknown stream ends with Unsupported") {
  Recorder recorder;
  auto stream = ends.channel->open(kUnknown, "", recorder);
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.end->error().code, Code::Unsupported);
}

RPC_CONTRACT("rpc: a paused client makes the server wait and a resumed one lets it go on") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  stream->pause();
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  std::atomic<int> sent{0};
  ends.on_server([&] {
    bool go_on = true;
    int count = 0;
    for (; go_on && count < 1000; ++count) go_on = ends.service.held->send(share(Bytes(64 * 1024, 'm')));
    sent = count;
  });
  REQUIRE(spin_until(ends.client, [&] { return sent != 0; }));
  EXPECT_LE(sent, static_cast<int>(kRpcStreamHighMarkBytes / (64 * 1024)) + 1);
  settle(ends.client);
  EXPECT(recorder.messages.empty());
  EXPECT_EQ(ends.service.writable, 0);
  stream->resume();
  EXPECT(recorder.messages.empty());
  REQUIRE(spin_until(ends.client, [&] { return ends.service.writable == 1; }));
  REQUIRE(spin_until(ends.client, [&] { return recorder.messages.size() == static_cast<std::size_t>(sent); }));
  ends.on_server([&] { ends.service.held->end(error(Code::Precondition, "moved")); });
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.end->error().message, "moved");
}

RPC_CONTRACT("rpc: destroying a stream tells the server, also inside a message") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  recorder.on_each = [&] { stream.reset(); };
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  ends.on_server([&] {
    ends.service.held->send(share("one"));
    ends.service.held->send(share("two"));
  });
  REQUIRE(spin_until(ends.client, [&] { return ends.service.closed == 1; }));
  EXPECT_EQ(recorder.messages.size(), 1u);
  EXPECT_FALSE(recorder.end.has_value());
}

RPC_CONTRACT("rpc: a client too far behind loses the stream with Overloaded") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  stream->pause();
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  ends.on_server([&] {
    const SharedBytes one = share(Bytes(8 << 20, 'm'));
    for (int n = 0; n < 20 && ends.service.held != nullptr; ++n) ends.service.held->send(one);
  });
  REQUIRE(spin_until(ends.client, [&] { return ends.service.closed == 1; }));
  stream->resume();
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.end->error().code, Code::Overloaded);
}

RPC_CONTRACT("rpc: the server's end breaks calls and streams with Unavailable") {
  Recorder recorder;
  Answer parked, later;
  auto stream = ends.channel->open(kHold, "", recorder);
  ask(ends, parked, kPark, "");
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1 && ends.service.parked_total == 1; }));
  ends.end_server();
  REQUIRE(spin_until(ends.client, [&] { return parked.done() && recorder.end.has_value(); }));
  EXPECT_EQ(parked.result->error().code, Code::Unavailable);
  EXPECT_EQ(recorder.end->error().code, Code::Unavailable);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.cancelled == 1 && ends.service.closed == 1; }));
  ask(ends, later, kEcho, "");
  REQUIRE(wait_for(ends.client, [&] { return later.done(); }));
  EXPECT_EQ(later.result->error().code, Code::Unavailable);
}

RPC_CONTRACT("rpc: a stream carries messages both ways until the client half-closes") {
  Recorder recorder;
  auto stream = ends.channel->open(kMirror, "word", recorder);
  stream->send(share("a"));
  stream->send(share(""));
  REQUIRE(wait_for(ends.client, [&] { return recorder.messages.size() == 3; }));
  EXPECT_FALSE(recorder.end.has_value());
  stream->send(share("b"));
  stream->end_sending();
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.messages, (std::vector<std::string>{"first word", "re: a", "re: ", "re: b"}));
  EXPECT(recorder.end->ok());
  EXPECT(stream->send(share("after the end")));
}

RPC_CONTRACT("rpc: the client's messages wait until the server's handler listens") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  for (int n = 0; n < 10; ++n) stream->send(share("early"));
  stream->end_sending();
  REQUIRE(spin_until(ends.client, [&] { return ends.service.half_closed == 1; }));
  EXPECT_EQ(ends.service.received, 10);
  ends.on_server([&] { ends.service.held->send(share("still open")); });
  REQUIRE(wait_for(ends.client, [&] { return recorder.messages.size() == 1; }));
}

RPC_CONTRACT("rpc: a paused server makes the client wait and a resumed one lets it go on") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  std::atomic<bool> paused{false};
  ends.on_server([&] {
    ends.service.held->pause();
    paused = true;
  });
  REQUIRE(spin_until(ends.client, [&] { return paused.load(); }));
  const SharedBytes message = share(Bytes(64 * 1024, 'm'));
  int sent = 1;
  while (stream->send(message) && sent < 1000) ++sent;
  EXPECT_LE(sent, static_cast<int>(kRpcStreamHighMarkBytes / message->size()) + 1);
  settle(ends.client);
  EXPECT_EQ(ends.service.received, 0);
  EXPECT_EQ(recorder.writable, 0);
  ends.on_server([&] { ends.service.held->resume(); });
  REQUIRE(wait_for(ends.client, [&] { return recorder.writable == 1; }));
  REQUIRE(spin_until(ends.client, [&] { return ends.service.received == sent; }));
}

RPC_CONTRACT("rpc: a client's message over the size limit ends its stream with Invalid") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  stream->send(share(Bytes(kRpcMessageBytesMax + 1, 'x')));
  EXPECT_FALSE(recorder.end.has_value());
  REQUIRE(wait_for(ends.client, [&] { return recorder.end.has_value(); }));
  EXPECT_EQ(recorder.end->error().code, Code::Invalid);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.closed == 1; }));
}

RPC_CONTRACT("rpc: a server too far behind loses the stream with Overloaded") {
  Recorder recorder;
  auto stream = ends.channel->open(kHold, "", recorder);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.held_total == 1; }));
  const SharedBytes one = share(Bytes(8 << 20, 'm'));
  for (int n = 0; n < 20; ++n) stream->send(one);
  REQUIRE(spin_until(ends.client, [&] { return ends.service.closed == 1 && recorder.end.has_value(); }));
  EXPECT_EQ(recorder.end->error().code, Code::Overloaded);
}

TEST_CASE("a local channel outlives the loop of its server") {
  Loop client("client");
  RpcServer server;
  TestService service(server);
  std::unique_ptr<RpcChannel> channel;
  Answer never_taken, after;
  {
    Loop server_loop("server");
    LocalRpcListener listener(server_loop, server);
    channel = listener.connect(client);
    never_taken.call = channel->call(kEcho, "x", client.now() + kTestPatience,
                                     [&](Result<Bytes> result) { never_taken.result = std::move(result); });
  }
  after.call = channel->call(kEcho, "x", client.now() + kTestPatience,
                             [&](Result<Bytes> result) { after.result = std::move(result); });
  REQUIRE(wait_for(client, [&] { return never_taken.done() && after.done(); }));
  EXPECT_EQ(never_taken.result->error().code, Code::Unavailable);
  EXPECT_EQ(after.result->error().code, Code::Unavailable);
}

}  // namespace mesh::net::rpc_test
