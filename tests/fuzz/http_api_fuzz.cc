// Requests to the HTTP API, through its server, router and handlers into a local state and a state machine, each seeing what those before it
// wrote. An answer is well-formed, and what it calls JSON is JSON. Input: requests with NUL between them, each "METHOD TARGET", lines of
// headers, an empty line, the body; the framing is added here.
#include <cstdint>

#include "agent/http_api/api.h"
#include "base/log.h"
#include "net/http1/parser.h"
#include "net/rpc_local.h"
#include "server/apply.h"
#include "server/validate.h"
#include "tests/fuzz/stream_feed.h"
#include "tests/random_command.h"

using namespace mesh;

namespace {

constexpr WallTime kNow{hours(500'000)};

// As the leader does it, without a log. State and index stay if it is refused.
Result<Bytes> carry_out(server::State& state, model::Command command) {
  MESH_TRY_STATUS(server::validate(command));
  if (command.acl_put) command.acl_put->object.rules = model::rules_of(command.acl_put->object, "dc1").value();
  const std::uint64_t index = state.catalog().index() + 1;
  Bytes drawn(24, 'r');
  append_be64(drawn, index);
  server::Transaction tx(state, {index, kNow, drawn});
  MESH_TRY(applied, model::visit_body(command, [&tx](const auto& body) { return server::apply(tx, body); }));
  state = std::move(tx).finish().state;
  return encode(model::CommandResult{.index = index, .applied = applied.applied, .id = applied.id, .txn = applied.txn});
}

server::State first_state() {
  set_log_level(LogLevel::Error);
  model::InitCommand init = first_init();
  init.level = model::kCommandLevel;
  init.default_allow = true;
  init.bootstrap_open = true;
  server::State state;
  server::Transaction tx(state, {1, kNow, Bytes(32, 'r')});
  CHECK(server::apply(tx, init).ok());
  state = std::move(tx).finish().state;
  for (const char* node : {"a", "b"}) CHECK(carry_out(state, model::make_command(registration(node, "web"))).ok());
  return state;
}

class Site final : agent::AgentControl {
 public:
  Site(net::Loop& loop, server::State state) : loop_(loop), state_(std::move(state)) {
    rpc_.handle({model::kApplyPath}, [this](const net::RpcRequest& request, net::RpcReply reply) {
      const auto asked = decode<model::ApplyRequest>(request.body);
      reply.finish(asked.ok() ? carry_out(state_, asked->command) : asked.error());
      publish();
    });
    for (const std::string_view path : {model::kBarrierPath, model::kKvReadPath, model::kStatusPath, model::kHistoryPath})
      rpc_.handle({path}, [](const net::RpcRequest&, net::RpcReply reply) { reply.finish(Bytes()); });
    publish();
  }

  // Empty or cut short: it waits, or goes on.
  Bytes ask(ByteView wire) {
    Bytes output;
    bool gone = false;
    net::Http1Server server(loop_, api_);
    auto stream = std::make_unique<net::MemoryStream>(loop_, output);
    net::MemoryStream& peer = *stream;
    peer.gone = &gone;
    server.accepted(std::move(stream), std::nullopt);
    peer.feed(wire);
    for (int turns = 0; turns < 4 && output.empty(); ++turns) net::turn(loop_);
    if (!gone) peer.gone = nullptr;
    return output;
  }

 private:
  void publish() {
    api_.publish(std::make_shared<agent::AgentView>(agent::AgentView{
        .datacenter = "dc1", .domain = "mesh", .local = local_, .catalog = state_.catalog(), .replica_ready = true, .connected = true, .leader = "a", .made_at = kNow}));
  }
  void finish(Status status, Done done) {
    publish();
    loop_.defer([status = std::move(status), done = std::move(done)]() mutable { done(std::move(status)); });
  }
  void register_service(ServiceRegistration one, Done done) override { finish(local_.add_service(one.definition, {.replace_existing_checks = one.replace_existing_checks}), std::move(done)); }
  void deregister_service(std::string id, Done done) override { finish(local_.remove_service(id), std::move(done)); }
  void register_check(model::CheckDefinition one, Done done) override { finish(local_.add_check(one, agent::Source::Api), std::move(done)); }
  void deregister_check(std::string id, Done done) override { finish(local_.remove_check(id), std::move(done)); }
  void report_check(CheckReport one, Done done) override { finish(local_.report_check(one.check_id, one.status, one.output).ok() ? Status() : error(Code::NotFound, "none"), std::move(done)); }
  void maintain(Maintenance one, Done done) override { finish(one.begins ? local_.begin_maintenance(one.service_id, one.reason) : local_.end_maintenance(one.service_id), std::move(done)); }
  void leave(Done done) override { finish({}, std::move(done)); }

  net::Loop& loop_;
  server::State state_;
  agent::LocalState local_{*state_.catalog().node_by_name("a")};
  net::RpcServer rpc_;
  net::LocalRpcListener listener_{loop_, rpc_};
  std::unique_ptr<net::RpcChannel> channel_ = listener_.connect(loop_);
  agent::ServerClient servers_{loop_, *channel_, Rng(1)};
  agent::HttpApi api_{loop_, *this, servers_, Rng(2), {}};
};

ByteView take_until(ByteView& text, char end) {
  const ByteView part = text.substr(0, text.find(end));
  text.remove_prefix(std::min(text.size(), part.size() + 1));
  return part;
}

Bytes on_the_wire(ByteView request) {
  Bytes wire = fmt::format("{} HTTP/1.1\r\nHost: localhost\r\n", take_until(request, '\n'));
  for (ByteView line = take_until(request, '\n'); !line.empty(); line = take_until(request, '\n')) wire += fmt::format("{}\r\n", line);
  return wire + fmt::format("Content-Length: {}\r\n\r\n{}", request.size(), request);
}

void check_answer(ByteView output) {
  using Step = net::Http1Parser::Step;
  net::Http1ResponseParser parser({.headers_bytes_max = 1 << 20, .headers_count_max = 10'000});
  Bytes body;
  for (Step step = Step::Head; step != Step::End;) {
    const auto advance = parser.advance(output);
    output.remove_prefix(advance.consumed);
    step = advance.step;
    CHECK(step != Step::Failed, "an answer is malformed: {}", parser.failure().reason);
    if (step == Step::Body)
      for (const ByteView piece : parser.pieces()) body.append(piece);
    else if (step != Step::Head && step != Step::End) return;
  }
  const bool is_json = parser.take_head().headers.get("Content-Type").value_or("").starts_with("application/json");
  CHECK(!is_json || body.empty() || parse_json(body).ok(), "no JSON: {}", body);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static net::Loop loop("fuzz");
  static const server::State first = first_state();
  {
    Site site(loop, first);
    for (ByteView input(reinterpret_cast<const char*>(data), size); !input.empty();) check_answer(site.ask(on_the_wire(take_until(input, '\0'))));
    net::turn(loop);
  }
  net::turn(loop);
  return 0;
}
