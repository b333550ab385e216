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
