// Requests to the HTTP API, through its server, router and handlers into a local state and a state machine, each seeing what those before it
// wrote. An answer is well-formed, and what it calls JSON is JSON. Input: requests with NUL between them, each "METHOD TARGET", lines of
// headers, an empty line, the body; the framing is added here.
// If the first line is "ApiRead" or "Lookup", the rest of the input is that RPC's encoded request instead.
//
// For speed most inputs go from the parser straight to the router, and a site that nothing has changed serves the next input, too: a crash
// that its input alone does not repeat needs the inputs before it.
#include <cstdint>

#include "agent/http_api/api.h"
#include "base/telemetry/log.h"
#include "base/text/scan.h"
#include "net/http1/parser.h"
#include "net/rpc/rpc_local.h"
#include "server/kv/kv_reads.h"
#include "server/fsm/state_machine.h"
#include "server/rpc/lookup_index.h"
#include "server/rpc/validate.h"
#include "tests/fuzz/stream_feed.h"
#include "tests/random_command.h"

using namespace mesh;

// Null in the replay of the corpus, which has no libFuzzer.
extern "C" [[gnu::weak]] std::size_t LLVMFuzzerMutate(std::uint8_t* data, std::size_t size, std::size_t size_max);

namespace {

constexpr WallTime kNow{hours(500'000)};
constexpr std::size_t kByServerEvery = 32;  // inputs whose size is a multiple of this go through the server

// What there is at first, so that a single short request finds something to read, to change or to collide with.
constexpr std::pair<std::string_view, std::string_view> kFurniture[] = {
    {"PUT /v1/agent/service/register", R"({"Name":"web","Port":80,"Tags":["v1"],"Check":{"CheckID":"c","TTL":"9s"}})"},
    {"PUT /v1/catalog/register", R"({"Node":"c","Address":"::1","NodeMeta":{"k":"v"},"Service":{"Service":"db","Port":1,"Tags":["v1"],"Meta":{"k":"v"},"Connect":{"Native":true}},)"
     R"("Check":{"CheckID":"c","Name":"c","ServiceID":"db","Status":"passing"}})"},
    {"PUT /v1/session/create", R"({"Node":"c","NodeChecks":["c"],"TTL":"10s"})"},
    {"PUT /v1/kv/k", "v"},
    {"PUT /v1/kv/k/l", "w"},
    {"POST /v1/query", R"x({"Name":"q","Template":{"Type":"name_prefix_match","Regexp":"q(.*)"},"Service":{"Service":"${match(1)}"}})x"},
    {"PUT /v1/config", R"({"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}})"},
    {"PUT /v1/config", R"({"Kind":"service-resolver","Name":"db","Subsets":{"a":{"Filter":"v1 in Service.Tags"}},"Failover":{"*":{"Service":"web"}}})"},
    {"PUT /v1/config", R"({"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"db"}]})"},
    {"PUT /v1/config", R"({"Kind":"ingress-gateway","Name":"a","Listeners":[{"Port":1,"Protocol":"http","Services":[{"Name":"db"}]}]})"},
    {"PUT /v1/connect/intentions/exact?source=web&destination=db", R"({"Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/a"}}]})"},
    {"PUT /v1/acl/policy", R"({"Name":"a","Rules":"key_prefix \"k/\" {policy=\"write\"} service \"db\" {policy=\"deny\"}"})"},
    {"PUT /v1/acl/role", R"({"Name":"a","Policies":[{"Name":"a"}]})"},
    {"PUT /v1/acl/auth-method", R"({"Name":"a","Type":"jwt","Config":{"JWKSURL":"https://a/"}})"},
};

// As a leader does it, without a log.
Result<Bytes> carry_out(server::StateMachine& machine, model::Command command) {
  MESH_TRY_STATUS(server::validate(command));
  if (command.acl_put()) command.acl_put()->object.rules = model::rules_of(command.acl_put()->object, "dc1").value();
  const std::uint64_t index = machine.state().catalog().index() + 1;
  command.level = model::level_of(command);
  command.time = kNow;
  command.random.assign(model::kCommandRandomBytes, static_cast<char>(index));
  return machine.apply(raft::Index(index), model::encode_command(command)).result;
}

struct Holdings {
  server::StateMachine machine;
  agent::LocalState local;
};

Holdings bare_holdings() {
  set_log_level(LogLevel::Error);
  model::InitCommand init = first_init();
  init.level = model::kCommandLevel;
  init.default_allow = true;
  init.bootstrap_open = true;
  server::StateMachine machine;
  for (model::Command command : {model::make_command(init), model::make_command(registration("a", "web")), model::make_command(registration("b", "web"))}) {
    command.request_id = Bytes(model::kRequestIdBytes, static_cast<char>(machine.state().catalog().index()));
    CHECK(server::status_of(carry_out(machine, std::move(command))).ok());
  }
  return {machine, agent::LocalState(*machine.state().catalog().node_by_name("a"))};
}

void check_json(const net::HttpHeaders& headers, ByteView body) {
  const bool is_json = headers.get("Content-Type").value_or("").starts_with("application/json") && !headers.get("Content-Encoding");
  CHECK(!is_json || body.empty() || parse_json(body).ok(), "no JSON: {}", body);
}

struct ChunkChecker final : net::RpcStreamObserver {
  void on_message(ByteView message) override {
    const auto chunk = decode<model::ApiReadChunk>(message);
    CHECK(chunk.ok() && chunk->headers.size() % 2 == 0, "a chunk is malformed");
    announced += chunk->size;
    received += chunk->data.size();
  }
  void on_end(Status status) override {
    CHECK(!status.ok() || received == announced, "{} bytes instead of {}", received, announced);
    ended = true;
  }

  std::uint64_t announced = 0, received = 0;
  bool ended = false;
};

class Site final : server::StateObserver {
  using Done = agent::AgentControl::Done;

 public:
  Site(net::Loop& loop, const Holdings& first) : loop_(loop), machine_(first.machine), local_(first.local) {
    machine_.set_observer(this);
    serve<model::ApplyRequest>(model::kApplyPath, [this](auto asked, net::RpcReply reply) { reply.finish(carry_out(machine_, std::move(asked.command))); });
    serve<model::KvReadRequest>(model::kKvReadPath, [this](auto asked, net::RpcReply reply) { keys_.read(std::move(asked), std::move(reply)); });
    serve<model::HistoryRequest>(model::kHistoryPath, [this](auto asked, net::RpcReply reply) { reply.finish(encode(machine_.state().history().page(asked))); });
    for (const std::string_view path : {model::kBarrierPath, model::kStatusPath})
      rpc_.handle({path}, [](const net::RpcRequest&, net::RpcReply reply) { reply.finish(Bytes()); });
    publish();
  }

  [[nodiscard]] Holdings holdings() const { return {machine_, local_}; }
  [[nodiscard]] bool as_new() const { return !changed_ && open_.use_count() == 1; }

  void ask_router(ByteView wire) {
    net::Http1RequestParser parser;
    const auto advance = parser.advance(wire);
    if (advance.step != net::Http1Parser::Step::Head) return;
    net::HttpRequest request = parser.take_head();
    request.body = wire.substr(advance.consumed);
    auto exchange = std::make_unique<net::HttpExchange>(nullptr);
    exchange->set_on_answer([this, open = open_, reads = request.method == net::HttpMethod::Get](const net::HttpResponse& answer) {
      changed_ = changed_ || (!reads && answer.status == 200);
      check_json(answer.headers, answer.body);
    });
    api_.handle(std::move(request), {}, std::move(exchange));
    for (int turns = 0; turns < 4 && open_.use_count() > 1; ++turns) net::turn(loop_);
  }

  // Empty or cut short: it waits, or goes on.
  Bytes ask_server(ByteView wire) {
    changed_ = true;
    Bytes output;
    bool gone = false;
    net::HttpOriginServer server(loop_, api_);
    auto stream = std::make_unique<net::MemoryStream>(loop_, output);
    net::MemoryStream& peer = *stream;
    peer.gone = &gone;
    server.accepted(std::move(stream), std::nullopt);
    peer.feed(wire);
    for (int turns = 0; turns < 4 && output.empty(); ++turns) net::turn(loop_);
    if (!gone) peer.gone = nullptr;
    return output;
  }

  void forward_read(ByteView request) {
    if (forwarded_ == nullptr) forwarded_ = api_.serve_reads(loop_);
    ChunkChecker checker;
    const auto stream = forwarded_->open({model::kApiReadPath}, Bytes(request), checker);
    for (int turns = 0; turns < 8 && !checker.ended; ++turns) net::turn(loop_);
    changed_ = changed_ || !checker.ended;
  }

  void look_up(ByteView encoded) const {
    const auto request = decode<model::LookupRequest>(encoded);
    if (!request.ok()) return;
    server::LookupIndex index;
    index.update(machine_.state().catalog());
    CHECK(model::Catalog().with_changes(index.find(*request)).ok(), "an agent cannot load the rows");
  }

 private:
  template <class Request, class Handler>
  void serve(std::string_view path, Handler handler) {
    rpc_.handle({path}, [handler](const net::RpcRequest& request, net::RpcReply reply) {
      auto asked = decode<Request>(request.body);
      asked.ok() ? handler(std::move(*asked), std::move(reply)) : reply.finish(asked.error());
    });
  }
  void on_changes(const model::ChangeSet& changes, const server::State&) override {
    keys_.on_changes(changes);
    changed();
  }
  void on_loaded(const server::State&) override {}
  void publish() {
    api_.publish(std::make_shared<agent::AgentView>(agent::AgentView{
        .datacenter = "dc1", .domain = "mesh", .local = local_, .catalog = machine_.state().catalog(), .replica_ready = true, .connected = true, .leader = "a", .made_at = kNow}));
  }
  void changed() {
    changed_ = true;
    publish();
  }
  void finish(Status status, Done done) {
    if (status.ok()) changed();
    loop_.defer([status = std::move(status), done = std::move(done)]() mutable { done(std::move(status)); });
  }
  agent::AgentControl control() {
    agent::AgentControl out;
    out.register_service = [this](const agent::AgentControl::ServiceRegistration& one, Done done) { finish(local_.add_service(one.definition, {.replace_existing_checks = one.replace_existing_checks}), std::move(done)); };
    out.deregister_service = [this](std::string id, Done done) { finish(local_.remove_service(id), std::move(done)); };
    out.register_check = [this](model::CheckDefinition one, const model::Rights&, Done done) { finish(local_.add_check(one, agent::Source::Api), std::move(done)); };
    out.deregister_check = [this](std::string id, Done done) { finish(local_.remove_check(id), std::move(done)); };
    out.report_check = [this](const agent::AgentControl::CheckReport& one, Done done) { finish(local_.report_check(one.check_id, one.status, one.output).ok() ? Status() : error(Code::NotFound, "none"), std::move(done)); };
    out.maintain = [this](const agent::AgentControl::Maintenance& one, Done done) { finish(one.begins ? local_.begin_maintenance(one.service_id, one.reason) : local_.end_maintenance(one.service_id), std::move(done)); };
    out.leave = [this](Done done) { finish({}, std::move(done)); };
    return out;
  }

  net::Loop& loop_;
  bool changed_ = false;
  std::shared_ptr<char> open_ = std::make_shared<char>();  // each exchange holds it
  server::StateMachine machine_;
  agent::LocalState local_;
  server::KvReads keys_{loop_, [this]() -> const server::State& { return machine_.state(); }, [](model::KvReadResponse&) {}};
  net::RpcServer rpc_;
  net::LocalRpcListener listener_{loop_, rpc_};
  std::unique_ptr<net::RpcChannel> channel_ = listener_.connect(loop_);
  agent::ServerClient servers_{loop_, *channel_, Rng(machine_.state().catalog().index())};
  agent::HttpApi api_{loop_, control(), servers_, Rng(2), {}};
  std::unique_ptr<net::RpcChannel> forwarded_;
};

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
  check_json(parser.take_head().headers, body);
}

Holdings furnished(net::Loop& loop) {
  Site site(loop, bare_holdings());
  for (const auto& [line, body] : kFurniture) {
    const Bytes answer = site.ask_server(on_the_wire(fmt::format("{}\n\n{}", line, body)));
    CHECK(answer.starts_with("HTTP/1.1 200"), "{}: {}", line, answer);
  }
  net::turn(loop);
  return site.holdings();
}

// Begin and end. Mostly a single value, or all behind the path: a request with another method or path seldom finds a handler.
std::pair<std::size_t, std::size_t> part_to_mutate(ByteView input, Rng& rng) {
  constexpr std::uint64_t kWholeEvery = 32;
  if (rng.below(kWholeEvery) == 0) return {0, input.size()};
  const std::size_t path_end = input.find_first_of("?\n");
  if (path_end == input.npos) return {input.rfind('/') + 1, input.size()};
  const std::size_t mark = input.find_first_of("\"=:", path_end + rng.below(input.size() - path_end));
  if (mark == input.npos || rng.below(2) == 0) return {path_end + 1, input.size()};
  return {mark + 1, std::min(input.find_first_of("\"&,}\n", mark + 1), input.size())};
}

struct Bench {
  void clear() {
    site.reset();
    net::turn(loop);
  }
  ~Bench() { clear(); }

  net::Loop loop{"fuzz"};
  const Holdings first = furnished(loop);
  std::optional<Site> site;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static Bench bench;
  const bool by_server = LLVMFuzzerMutate == nullptr || size % kByServerEvery == 0;
  if (!bench.site) bench.site.emplace(bench.loop, bench.first);
  ByteView input(reinterpret_cast<const char*>(data), size), rest = input;
  if (const ByteView method = take_until(rest, '\n'); method == "ApiRead" || method == "Lookup") {
    method == "Lookup" ? bench.site->look_up(rest) : bench.site->forward_read(rest);
    input = {};
  }
  while (!input.empty()) {
    const Bytes wire = on_the_wire(take_until(input, '\0'));
    by_server ? check_answer(bench.site->ask_server(wire)) : bench.site->ask_router(wire);
  }
  if (!bench.site->as_new()) bench.clear();
  return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(std::uint8_t* data, std::size_t size, std::size_t size_max, unsigned seed) {
  constexpr std::size_t kUsualGrowth = 16, kLeapEvery = 8;
  const ByteView input(reinterpret_cast<const char*>(data), size);
  Rng rng(seed);
  if (rng.below(kLeapEvery) != 0) size_max = std::min(size_max, size + kUsualGrowth);
  const auto [begin, end] = part_to_mutate(input, rng);
  const Bytes rest(input.substr(end));
  if (begin + rest.size() >= size_max) return LLVMFuzzerMutate(data, size, size_max);
  const std::size_t now = begin + LLVMFuzzerMutate(data + begin, end - begin, size_max - rest.size() - begin);
  std::copy(rest.begin(), rest.end(), data + now);
  return now + rest.size();
}
