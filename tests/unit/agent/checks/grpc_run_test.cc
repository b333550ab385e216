#include "agent/checks/grpc_run.h"

#include "net/http/client.h"
#include "net/rpc/rpc_http2.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::grpc_run_test {

using model::CheckStatus;

// A program with gRPC's health service, whose messages are written here as the protocol has them.
struct Program {
  Program() {
    auto made = net::StreamListener::listen(loop, net::any_loopback_port(), {},
                                            [this](std::unique_ptr<net::Stream> stream) { sessions.adopt(std::move(stream), {}); });
    REQUIRE(made.ok());
    listener = std::move(*made);
  }
  void offer_health() {
    server.handle({"/grpc.health.v1.Health/Check"}, [this](const net::RpcRequest& request, net::RpcReply reply) {
      asked = request.body;
      if (refusal) reply.finish(*refusal);
      else if (status >= 0) reply.finish(Bytes(std::string{'\x08', static_cast<char>(status)}));
      else held.emplace(std::move(reply));
    });
  }
  std::string check(const std::string& service, Duration time = net::kTestPatience) {
    model::CheckDefinition definition;
    definition.grpc = listener->local().to_string() + service;
    std::optional<CheckResult> result;
    const GrpcRun run({loop, http, tls, definition, loop.now() + time}, [&](CheckResult found) { result = std::move(found); });
    REQUIRE_FALSE(result.has_value());
    REQUIRE(net::wait_for(loop, [&] { return result.has_value(); }));
    const std::string start = fmt::format("gRPC {}: ", definition.grpc);
    REQUIRE(result->output.starts_with(start));
    return fmt::format("{} {}", enum_text(result->status), result->output.substr(start.size()));
  }

  net::Loop loop{"test"};
  net::Http1Client http{loop};
  CheckTls tls;
  net::RpcServer server;
  net::RpcHttp2Listener sessions{loop, server, {}};
  std::unique_ptr<net::StreamListener> listener;
  int status = 1;  // below 0: no answer
  std::optional<Error> refusal;
  Bytes asked;
  std::optional<net::RpcReply> held;
};

TEST_CASE("grpc check: passing while the program, or its service of that name, says that it serves") {
  Program program;
  program.offer_health();
  EXPECT_EQ(program.check(""), "passing SERVING");
  EXPECT_EQ(program.asked, "");
  EXPECT_EQ(program.check("/shop.Orders"), "passing SERVING");
  EXPECT_EQ(program.asked, "\x0a\x0bshop.Orders");
  program.status = 2;
  EXPECT_EQ(program.check(""), "critical NOT_SERVING");
  program.refusal = error(Code::NotFound, "");
  EXPECT_EQ(program.check("/shop.Ordres"), "critical the application does not know this service");
  program.refusal.reset();
  program.status = 9;
  EXPECT(program.check("").starts_with("critical "));
}

TEST_CASE("grpc check: critical with the reason when there is no such answer") {
  Program program;
  EXPECT_EQ(program.check(""), "critical the application does not implement grpc.health.v1.Health");
  Program silent;
  silent.offer_health();
  silent.status = -1;
  EXPECT(silent.check("", milliseconds(100)).starts_with("critical "));
  model::CheckDefinition definition;
  definition.grpc = "127.0.0.1";
  std::optional<CheckResult> result;
  const GrpcRun run({program.loop, program.http, program.tls, definition, program.loop.now() + net::kTestPatience}, [&](CheckResult found) { result = std::move(found); });
  REQUIRE(net::wait_for(program.loop, [&] { return result.has_value(); }));
  EXPECT_EQ(result->output, "gRPC 127.0.0.1: \"127.0.0.1\" has no port: write host:port");
}

}  // namespace mesh::agent::grpc_run_test
