#include "agent/rpc/server_client.h"

#include "tests/unit/agent/rpc/fake_channel.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::server_client_test {

TEST_CASE("a command that is tried again is the same one, and says for how long it has been tried") {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  model::KvCommand body;
  body.key = "a";
  Result<model::CommandResult> result = error(Code::Cancelled, "nothing came");
  servers.apply(model::make_command(body), loop.now() + net::kTestPatience, [&result](Result<model::CommandResult> done) { result = std::move(done); });
  const auto tries = [&channel] { return channel.calls(model::kApplyPath); };
  REQUIRE_EQ(tries().size(), 1U);
  FakeChannel::answer(*tries()[0], error(Code::Unavailable, "the connection broke"));
  REQUIRE(net::wait_for(loop, [&] { return tries().size() == 2; }));
  const auto first = decode<model::ApplyRequest>(tries()[0]->request), second = decode<model::ApplyRequest>(tries()[1]->request);
  REQUIRE(first.ok());
  REQUIRE(second.ok());
  EXPECT(first->tried_for == Duration{});
  EXPECT(second->tried_for >= kServerRetryMin / 2);
  EXPECT(first->command == second->command);
  FakeChannel::answer(*tries()[1], encode(model::CommandResult{.index = 7}));
  EXPECT_EQ(result->index, 7U);
}

TEST_CASE("reads of one key share a call, but never one that began before them, nor one with another token") {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  std::vector<std::uint64_t> told;
  const auto read = [&](std::string token) {
    model::KvReadRequest request;
    request.key = "a";
    request.token = std::move(token);
    servers.kv_read(request, loop.now() + net::kTestPatience, [&told](const Result<model::KvReadResponse>& answer) { told.push_back(answer.ok() ? answer->index : 0); });
  };
  const auto answer = [&channel](std::size_t call, std::uint64_t index) {
    model::KvReadResponse response;
    response.index = index;
    FakeChannel::answer(*channel.calls(model::kKvReadPath).at(call), encode(response));
  };
  for (const char* token : {"one", "one", "one", "other"}) read(token);
  REQUIRE_EQ(channel.calls(model::kKvReadPath).size(), 2U);
  answer(0, 5);
  answer(1, 6);
  answer(2, 7);
  EXPECT(told == std::vector<std::uint64_t>({5, 6, 7, 7}));
  EXPECT_EQ(servers.calls(), 0U);
  read("one");
  EXPECT_EQ(servers.calls(), 1U);
}

TEST_CASE("reads that wait leave room for all other calls, and one that is cancelled makes room") {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  const MonoTime deadline = loop.now() + net::kTestPatience;
  std::vector<Code> told;
  const auto watch = [&] {
    model::KvReadRequest request;
    request.min_index = 1;
    return servers.kv_read(request, deadline, [&told](const Result<model::KvReadResponse>& answer) { told.push_back(answer.error().code); });
  };
  const auto first = watch();
  REQUIRE(first.has_value());
  while (watch()) {}
  EXPECT_EQ(servers.calls(), kServerWaitsMax);
  servers.status(deadline, [](const auto&) {});
  EXPECT_EQ(channel.calls(model::kStatusPath).size(), 1U);
  servers.cancel(*first);
  EXPECT(channel.calls(model::kKvReadPath).front()->cancelled);
  EXPECT(watch().has_value());
  REQUIRE(net::wait_for(loop, [&] { return !told.empty(); }));
  EXPECT(told == std::vector{Code::Overloaded});
}

struct BlockingRead {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  std::optional<Result<Bytes>> result;
  std::size_t seen = 0;

  explicit BlockingRead(Duration reconnect_wait) {
    model::KvReadRequest request;
    request.key = "lock";
    request.min_index = 7;
    request.wait = minutes(5);
    servers.kv_read_encoded(request, loop.now() + minutes(6), [this](Result<Bytes> reply) { result = std::move(reply); }, reconnect_wait);
  }
  // Responds to the next attempt, and returns its request.
  model::KvReadRequest respond(Result<Bytes> reply) {
    REQUIRE(net::wait_for(loop, [this] { return channel.calls(model::kKvReadPath).size() > seen; }));
    const auto call = channel.calls(model::kKvReadPath).at(seen++);
    FakeChannel::answer(*call, std::move(reply));
    return decode<model::KvReadRequest>(call->request).value();
  }
};

TEST_CASE("a blocking read fails long before its wait ends if no server serves it") {
  BlockingRead read(milliseconds(100));
  for (int attempt = 0; attempt < 20 && !read.result; ++attempt) read.respond(error(Code::Unavailable, "not connected"));
  REQUIRE(read.result.has_value());
  EXPECT_FALSE(read.result->ok());
}

TEST_CASE("a blocking read resumes after each reconnection, with the rest of its wait") {
  BlockingRead read(net::kTestPatience);
  const Error lost = error(Code::Unavailable, "not connected");
  EXPECT(read.respond(lost).wait == minutes(5));
  EXPECT_EQ(read.respond(lost).min_index, 0U);
  EXPECT_EQ(read.respond(Bytes("probe")).min_index, 0U);
  EXPECT_FALSE(read.result.has_value());
  const model::KvReadRequest resumed = read.respond(Bytes("changed"));
  EXPECT_EQ(resumed.min_index, 7U);
  EXPECT(resumed.wait < minutes(5));
  EXPECT_EQ(read.result.value().value(), "changed");
}

TEST_CASE("commands that no server takes are bounded by their bytes") {
  net::Loop loop{"test"};
  FakeChannel channel;
  ServerClient servers{loop, channel, Rng(1)};
  model::KvCommand body;
  body.value.assign(kServerCallBytesMax / 2, 'v');
  std::optional<Code> told;
  for (int n = 0; n < 3; ++n) servers.apply(model::make_command(body), loop.now() + net::kTestPatience, [&told](const auto& done) { told = done.error().code; });
  REQUIRE(net::wait_for(loop, [&] { return told.has_value(); }));
  EXPECT(told == Code::Overloaded);
  EXPECT_EQ(servers.calls(), 2U);
}

}  // namespace mesh::agent::server_client_test
