// One request that is not answered from the view: what its handler gets, and how it answers, now or later. One object
// per request, owned by the handler and then by the completion of what it waits for; API loop only. If the client is
// gone by then, the answer goes nowhere. Dropped unanswered: 500.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "agent/control.h"
#include "agent/http_api/access.h"
#include "agent/http_api/catch_up.h"
#include "agent/http_api/ignored_fields.h"
#include "agent/http_api/responder.h"
#include "agent/http_api/v1/leaves.h"
#include "agent/http_api/target.h"
#include "agent/http_api/transfers.h"
#include "agent/proxy/listeners/forwarded_client.h"
#include "agent/proxy/telemetry/taps.h"
#include "agent/rpc/server_client.h"
#include "agent/view.h"
#include "base/fair_quota.h"
#include "base/function.h"
#include "base/silence.h"
#include "base/text/json.h"
#include "base/schema/message_json.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "gossip/user_event.h"
#include "model/telemetry/connection.h"
#include "model/telemetry/finding.h"
#include "net/http1/message.h"
#include "net/http/server.h"

namespace mesh::net {
class Loop;
}

namespace mesh::model {
struct DrainEvidence;
struct RunOrigin;
}

namespace mesh::agent {

inline constexpr Duration kWriteTime = seconds(10);       // until a write to the servers is given up
inline constexpr Duration kReadTime = seconds(7);         // until a read that needs a server is given up
inline constexpr std::size_t kBodyBytesMax = 1024 * 1024; // of registrations and values with their framing
inline constexpr std::size_t kReadBodyBytesMax = 4096;    // of a GET, which has no use for one but may wait with it
inline constexpr std::size_t kBodyValuesMax = 16'384;     // of JSON: each may become a message of 2 KiB

using ExamineDone = UniqueFunction<void(Result<model::Diagnosis>)>;
using ReloadResult = Result<std::vector<std::string>>;  // the changed keys that need a restart

// A call to the agent loop (net/loop/loop_call.h). The completion fires later on the API loop.
template <class R, class... Args>
using HostCall = UniqueFunction<void(Args..., UniqueFunction<void(R)>)>;
using FireEvent = HostCall<Result<gossip::UserEvent>, gossip::UserEvent>;
using Explain = HostCall<Result<model::Diagnosis>, model::ExplainQuestion>;

// What the agent's process does for the API; each may be null.
struct HostParts {
  HostCall<Result<model::Diagnosis>> examine{};  // for meshctl doctor
  FireEvent fire{};                              // gossips the event to every member
  HostCall<Result<model::LiveConnections>, std::string, std::string, bool> connections{};  // by source and destination (empty: all), and only waiting ones
  Explain explain{};  // why a connection or request would be allowed or rejected
  Explain probe{};    // also makes test connections
  HostCall<Result<model::ProcessIdentity>, uid_t, std::optional<std::uint64_t>> identify{};  // a caller, by user and cgroup
  HostCall<Result<std::unique_ptr<proxy::Taps::Tap>>, model::TapFilter> tap{};
  HostCall<ReloadResult> reload{};
  HostCall<Status> ready{};  // whether this host can use the mesh
  UniqueFunction<void()> on_dns_token{};  // HttpApi::dns_rights() may be others now
  HostCall<model::DrainEvidence, std::string> drain_evidence{};  // of an instance, or of the host if the ID is empty
  HostCall<Result<model::RunOrigin>, std::string, std::optional<std::uint64_t>> run_as{};  // by service, and the cgroup to confirm
  HostCall<Status, std::string, std::string> certify_person{};  // by name and token secret; the proxy gets the certificate
  UniqueFunction<void(proxy::ForwardedClient)> forward{};
};

struct MeshParts;
class ReadForwarder;
class Siblings;
class TokenStore;

// What handlers may use; all of it outlives every call.
struct ApiParts {
  net::Loop& loop;
  AgentControl control;
  ServerClient& servers;
  const MetricRegistry* metrics;  // may be null
  HostParts host;
  Transfers transfers;
  Transfers taps;  // they may last
  CatchUp catch_up;
  Leaves leaves;
  AccessRules access;
  FairQuota watches{kServerWaitsMax};  // blocking queries on keys and sessions, by ApiCaller::client
  Transfers samples{loop};             // separate from taps, which need more permissions
  std::shared_ptr<char> history_reads = std::make_shared<char>();  // each one under way holds it
  MeshParts* mesh = nullptr;  // set by HttpApi
  ReadForwarder* forwarder = nullptr;  // likewise
  Siblings* siblings = nullptr;        // likewise
  TokenStore* token_store = nullptr;   // likewise; null unless tokens persist
  Duration silence_timeout = kSilenceTimeout;
  RightsCache rights{};
  Transfers responses{loop};  // large bodies that are being sent
  Transfers hidden_listings{loop};  // blocking queries; limited by `watches`
};

// A line of text without an end of line: there are clients that compare it as a whole.
[[nodiscard]] net::HttpResponse plain_text(int status, std::string_view text);
// The HTTP answer to an error: its status by the code, its text, X-Mesh-Error and X-Mesh-Cause.
[[nodiscard]] net::HttpResponse error_response(const Error& error);
// The page /metrics, in the format that the client accepts.
[[nodiscard]] net::HttpResponse metrics_response(const MetricRegistry* metrics, const net::HttpHeaders& request_headers);
// With the newline behind it that Consul puts there for ?pretty.
[[nodiscard]] net::HttpResponse json_response(std::string body, const Target& target);

class Call {
 public:
  Call(ApiParts& parts, net::HttpRequest&& request, Target&& target, ApiCaller&& caller, AgentViewPtr view,
       std::unique_ptr<net::HttpExchange> exchange);
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  [[nodiscard]] ApiParts& parts() const { return parts_; }
  [[nodiscard]] const Target& target() const { return target_; }
  [[nodiscard]] bool head_only() const { return request_.method == net::HttpMethod::Head; }
  [[nodiscard]] const std::string& argument(std::size_t i) const { return target_.arguments.at(i); }
  [[nodiscard]] const ApiCaller& caller() const { return caller_; }
  [[nodiscard]] const AgentView& view() const { return *view_; }
  [[nodiscard]] model::Rights& rights() { return rights_; }
  [[nodiscard]] const net::HttpHeaders& headers() const { return request_.headers; }
  [[nodiscard]] const Bytes& body() const { return request_.body; }
  [[nodiscard]] Bytes take_body() { return std::move(request_.body); }
  // Invalid also: more than kBodyValuesMax values.
  [[nodiscard]] Result<JsonValue> any_json_body() const;
  // An object, or Invalid.
  [[nodiscard]] Result<JsonValue> json_body() const;
  // The body as a message. Invalid names the field and the reason.
  template <Message M>
  [[nodiscard]] Result<M> body_as() const {
    MESH_TRY(json, json_body());
    return from_request_json<M>(json);
  }
  // The dc parameter, and `in_body` if not empty, against the agent's own.
  [[nodiscard]] Status check_datacenter(std::string_view in_body = {}) const;
  // No later than the client waits, as far as it says so (model::kPatienceHeader): it is told by us, then, what did not answer.
  [[nodiscard]] MonoTime deadline(Duration from_now) const;
  // How long a request that maintains or watches a lock waits for a server. Well below the lifetime of its session.
  [[nodiscard]] Duration reconnect_wait() const;

  // False: the caller lacks it and has been told; the call is over.
  [[nodiscard]] bool permits(const model::Need& need);

  // Explains in the header X-Mesh-Hint which missing permission makes the response omit something.
  void set_hint(std::string_view text);

  // fn is called if the client goes before it is answered; it may destroy the call.
  void set_on_closed(UniqueFunction<void()> fn) { exchange_->set_on_closed(std::move(fn)); }

  // Sends the response to another agent instead of the exchange.
  void respond_through(std::unique_ptr<Responder> responder) { responder_ = std::move(responder); }
  void set_view(AgentViewPtr view) { view_ = std::move(view); }
  // Sends the call's reads and writes to the sibling that the view names. Only servers check their permissions.
  void use_sibling(ServerClient& client, AgentViewPtr view, Duration timeout);
  [[nodiscard]] bool is_forwarded() const { return sibling_ != nullptr; }
  [[nodiscard]] ServerClient& servers() const { return is_forwarded() ? *sibling_ : parts_.servers; }

  // Each ends the call. REQUIRES not yet answered.
  void reply(net::HttpResponse response);
  void send(net::HttpResponse headers, net::SharedBytes body);  // streams a large body
  // For answers that cost much to make: true if the client holds too much already for a body of so many bytes. Then it has
  // been told, and the call is over.
  [[nodiscard]] bool refuse_if_full(std::size_t body_bytes);
  void fail(const Error& error) { reply(error_response(error)); }
  void ok() { reply({}); }
  // For an answer in pieces, or a body that is streamed; the call itself is over then. REQUIRES not yet answered.
  [[nodiscard]] std::unique_ptr<net::HttpExchange> take_exchange() { return std::move(exchange_); }
  void reply_json(std::string json) { reply(json_response(std::move(json), target_)); }
  void reply_bool(bool value) { reply_json(value ? "true" : "false"); }
  template <Message M>
  void reply_message(const M& message) {
    reply(json([&message](JsonWriter& out) { write_json(out, message); }));
  }

  // An answer with what write(JsonWriter&) writes, indented if the caller wants it so.
  template <class Write>
  [[nodiscard]] net::HttpResponse json(const Write& write) const {
    std::string body;
    body.reserve(256);
    JsonWriter out(body, {.pretty = target_.flag("pretty")});
    write(out);
    return json_response(std::move(body), target_);
  }

 private:
  ApiParts& parts_;
  net::HttpRequest request_;
  Target target_;
  ApiCaller caller_;
  AgentViewPtr view_;
  model::Rights rights_;
  std::unique_ptr<net::HttpExchange> exchange_;
  std::unique_ptr<Responder> responder_;
  std::string hint_;
  ServerClient* sibling_ = nullptr;
  MonoTime patience_end_ = kNever;
};

// Loads the topics, then continues with a view that has them. Fails the call if they do not arrive.
void with_topics(std::unique_ptr<Call> call, model::TopicSet topics, UniqueFunction<void(std::unique_ptr<Call>)> then);

// Who asks, for the record: the user by the kernel's word, and who logged in, before any sudo, by the client's.
[[nodiscard]] std::string user_of(const Call& call);

// Whether the cluster has this command level. Older leaders reject or ignore what is above theirs.
[[nodiscard]] bool has_level(const Call& call, std::uint32_t level);

// Logs that these fields of a request have no effect, and reports it in X-Mesh-Warning.
void warn_of_inert_fields(net::HttpResponse& response, const std::vector<std::string>& paths);

// "true", or "false" for a compare-and-set that lost.
void answer_applied(Call& call, const model::CommandResult& result);
// Sends a command to the servers under the caller's token, unless that is known to lack the rights, or `dc` is another. An error ends the call; else it goes
// on with `then`, without its body.
using Then = UniqueFunction<void(std::unique_ptr<Call>, const model::CommandResult&)>;
void apply_then(std::unique_ptr<Call> call, model::Command command, Then then);
// The same; `answer` ends the call.
void apply(std::unique_ptr<Call> call, model::Command command,
           void (*answer)(Call&, const model::CommandResult&) = answer_applied);
// The same, once this agent's catalog shows the write.
using ShowWritten = UniqueFunction<void(Call&, const AgentView&, const model::CommandResult&)>;
void apply_and_show(std::unique_ptr<Call> call, model::Command command, ShowWritten answer);
// Its second half.
void show_when_held(std::unique_ptr<Call> call, const model::CommandResult& result, ShowWritten answer);

// Sends a request that is safe to retry to the call's servers, and continues with the outcome.
void request_from_servers(std::unique_ptr<Call> call, std::string_view path, Bytes body, Duration timeout,
                          UniqueFunction<void(std::unique_ptr<Call>, Result<Bytes>)> then);
// The same, but an error ends the call. Otherwise `then` gets the call and the decoded response.
template <Message Response, class Continuation>
void ask_servers(std::unique_ptr<Call> call, std::string_view path, Bytes body, Duration timeout, Continuation then) {
  request_from_servers(std::move(call), path, std::move(body), timeout, [then](std::unique_ptr<Call> done, const Result<Bytes>& reply) {
    auto response = reply.ok() ? decode<Response>(*reply) : reply.error();
    response.ok() ? then(std::move(done), std::move(*response)) : done->fail(response.error());
  });
}
// Responds with the servers' response.
template <Message Response>
void ask_servers(std::unique_ptr<Call> call, std::string_view path, Bytes body, Duration timeout) {
  const auto respond = [](std::unique_ptr<Call> done, const Response& response) { done->reply_message(response); };
  ask_servers<Response>(std::move(call), path, std::move(body), timeout, respond);
}

// Runs a read that `start` sends. A blocking query, which has a `wait`, counts against the client's quota.
using StartRead = UniqueFunction<std::optional<ServerClient::CallId>(ServerClient&, MonoTime, ServerClient::Done<Bytes>)>;
void read_from_servers(std::unique_ptr<Call> call, std::optional<Duration> wait, StartRead start,
                       UniqueFunction<void(std::unique_ptr<Call>, Bytes&&)> then);

// What only the servers keep: entries, sessions. The request with freshness, wait and token as the caller wants them; then its
// answer, which `answer` writes with the headers of a read. Ends the call.
[[nodiscard]] Result<model::KvReadRequest> stored_request(const Call& call);
using ThenStored = UniqueFunction<void(std::unique_ptr<Call>, model::KvReadResponse&&)>;
// Writes the body of a large 200 response on another thread. Returns false to leave the response to `then`.
using RenderStored = bool (*)(JsonWriter&, const model::KvReadResponse&, const model::Catalog&);
void read_stored(std::unique_ptr<Call> call, model::KvReadRequest&& request, void (*answer)(Call&, model::KvReadResponse),
                 RenderStored render);
void read_stored_then(std::unique_ptr<Call> call, model::KvReadRequest&& request, ThenStored then, RenderStored render = nullptr);
void add_stored_headers(const Call& call, net::HttpResponse& response, const model::KvReadResponse& answer);
void reply_stored(Call& call, net::HttpResponse response, const model::KvReadResponse& answer);

// A completion without a value that answers the call: 200 with an empty body, or the error.
[[nodiscard]] AgentControl::Done answer_with_ok(std::unique_ptr<Call> call);
// One with a message, which is the answer, or the error.
[[nodiscard]] inline auto answer_with_message(std::unique_ptr<Call> call) {
  return [call = std::move(call)](const auto& result) { result.ok() ? call->reply_message(*result) : call->fail(result.error()); };
}

}  // namespace mesh::agent
