// Validates requests against a route's or service's openapi entry (docs/reference/openapi.md). The worker
// does only small checks itself. A request waits for any other, which runs on the worker's validation thread.
#include "model/openapi/contract.h"

#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/worker_context.h"
#include "base/telemetry/log.h"
#include "model/telemetry/checks.h"
#include "net/loop/callback_scope.h"
#include "net/loop/work_queue.h"

namespace mesh::proxy {
namespace {

using ContractPtr = std::shared_ptr<const model::openapi::Contract>;

// Each takes about a millisecond at worst.
constexpr std::size_t kInlineValidationBytes = std::size_t{8} * 1024;
constexpr std::int64_t kInlineValidationSteps = 8192;

constexpr std::size_t kValidationJobBytes = std::size_t{16} * 1024;  // charged in addition to the input
constexpr Duration kAuditWaitMax = seconds(1);
constexpr Duration kContractPollInterval = milliseconds(25);

bool is_contract_audit(const model::RouteContract& settings) {
  return settings.mode == model::ContractMode::Audit;
}

// Null if the entry is not loaded. Otherwise the contract is null while it is being compiled.
const ContractPtr* find_contract(const ProxySnapshot& snapshot, const std::string& name) {
  if (snapshot.contracts == nullptr) return nullptr;
  const auto found = snapshot.contracts->find(name);
  return found == snapshot.contracts->end() ? nullptr : &found->second;
}

EndReport contract_not_loaded(const std::string& name) {
  return {model::ReasonCode::PolicyUnavailable, fmt::format("the openapi entry {} is not loaded", name), {}};
}

// The addition is what a format check of all the input takes.
model::json_schema::Budget full_validation_budget(std::size_t input_bytes) {
  return {model::json_schema::kStepsMax + static_cast<std::int64_t>(input_bytes / 2)};
}

// The API keys that a gateway may have removed from a request.
struct StrippedKeys {
  std::shared_ptr<const TokenProviders> providers{};  // null if there are none
  bool of_any_provider = false;                       // otherwise only the route's

  [[nodiscard]] bool has(const model::openapi::Parameter& parameter, const model::RouteWay& way) const {
    using model::openapi::Location;
    const auto is_it = [&parameter](const model::JwtLocation& at) {
      if (at.header) return parameter.in == Location::Header && same_text(at.header->name, parameter.name);
      return at.query_param && parameter.in == Location::Query && at.query_param->name == parameter.name;
    };
    return providers && std::ranges::any_of(providers->by_name, [&](const auto& one) {
             return !one.second->declared->consumers.empty() &&
                    (of_any_provider || model::same_name(one.first, way.acts->api_key->provider)) &&
                    std::ranges::any_of(one.second->locations, is_it);
           });
  }
};

// Behind the gateway, only the consumer's header shows that the request had a key.
StrippedKeys stripped_keys(const FilterContext& context, const model::RouteWay& way) {
  if (const auto& key = way.acts->api_key) return {key->strip_key ? context.snapshot.tokens : nullptr};
  if (context.snapshot.tokens->by_name.empty() || !context.request.head.headers.get(kConsumerHeader))
    return {};
  return {context.snapshot.tokens, true};
}

model::openapi::RequestCheck check_head_within(const model::openapi::Contract& contract,
                                               const ProxiedRequest& request, const model::RouteWay& way,
                                               const StrippedKeys& keys, model::json_schema::Budget& budget) {
  return contract.check_head(request.facts({}), way, budget,
                             [&](const model::openapi::Parameter& one) { return keys.has(one, way); });
}

// Empty if the check needs more than a worker may spend.
std::optional<model::openapi::RequestCheck> check_head_inline(const model::openapi::Contract& contract,
                                                              const ProxiedRequest& request,
                                                              const model::RouteWay& way,
                                                              const StrippedKeys& keys) {
  if (request.head.target.size() > kInlineValidationBytes) return std::nullopt;
  model::json_schema::Budget budget{kInlineValidationSteps};
  model::openapi::RequestCheck result = check_head_within(contract, request, way, keys, budget);
  if (budget.steps < 0) return std::nullopt;
  return result;
}

model::openapi::RequestCheck check_head_fully(const model::openapi::Contract& contract,
                                              const ProxiedRequest& request, const model::RouteWay& way,
                                              const StrippedKeys& keys) {
  model::json_schema::Budget budget = full_validation_budget(request.head.target.size());
  return check_head_within(contract, request, way, keys, budget);
}

// One request's validation.
struct ContractScope {
  const model::RouteWay& way;
  std::shared_ptr<ApiCall> call;  // receives the result
  StrippedKeys keys;
  std::shared_ptr<const model::RouteWay> owner{};  // of a service's way, which a snapshot may replace

  void note_operation(const model::openapi::Operation* operation) const {
    call->api = way.acts->openapi->name;
    if (operation != nullptr) call->operation = operation_name(*operation);
  }
};

// Records the violation, and rejects the request unless the route only audits.
Verdict contract_verdict(model::openapi::Outcome violation, const model::RouteContract& settings,
                         ApiCall& call) {
  if (!violation) return std::nullopt;
  call.invalid = true;
  call.violation = violation->detail;
  if (is_contract_audit(settings)) return std::nullopt;
  OwnAnswer response{.status = violation->status};
  response.headers.add("content-type", "application/problem+json");
  if (!violation->allow.empty()) response.headers.add("allow", violation->allow);
  if (violation->status == 415 && violation->name == "Content-Encoding")
    response.headers.add("accept-encoding", "identity");
  response.body = problem_json(*violation, net::reason_phrase(violation->status));
  return answered_with(std::move(response), model::ReasonCode::InvalidRequest, std::move(violation->detail));
}

void log_audited_request(const ProxiedRequest& request, const ApiCall& call) {
  LOG_WARN("audit mode forwards an invalid request", {"api", call.api}, {"operation", call.operation},
           {"method", request.head.method_text}, {"path", request.shown_path()},
           {"violation", call.violation});
}

// `explain` runs the header hook too, so the log line has to come from a stream hook.
class ContractAuditLog final : public StreamFilter {
 public:
  explicit ContractAuditLog(std::shared_ptr<const ApiCall> call) : call_(std::move(call)) {}
  Verdict on_start(StageContext& context) override {
    log_audited_request(context.request, *call_);
    return std::nullopt;
  }

 private:
  const std::shared_ptr<const ApiCall> call_;
};

// The checks that the header hook could not do.
class ContractCheck final : public StreamFilter {
 public:
  // Without `head`, the headers have not been checked, and the contract may be null.
  ContractCheck(const FilterContext& context, ContractScope scope, ContractPtr contract,
                const model::openapi::RequestCheck* head)
      : scope_(std::move(scope)),
        settings_(*scope_.way.acts->openapi),
        request_(context.request),
        contract_(std::move(contract)) {
    if (head != nullptr)
      rules_ = model::openapi::Contract::body_rules(*head, request_.head.headers.fields());
    else
      routed_ = std::make_shared<const ProxiedRequest>(request_);
  }

 private:
  enum class Pending : std::uint8_t { Nothing, Headers, Upload, Body };

  // Exists during a Wait::Resume. A job's result is dropped without it.
  struct Waiting {
    Waiting(ContractCheck& check, StageContext& context, Resume next)
        : worker(context.worker),
          from(context.from),
          resume(std::move(next)),
          timer(worker.loop(), [&check] { check.on_timer(); }) {}

    WorkerContext& worker;
    const HttpOrigin& from;
    Resume resume;
    net::Timer timer;
    net::CallbackScope callbacks;
    bool queued = false;
  };

  Verdict on_start(StageContext& context) override {
    has_body_ = !context.call.ends();
    if (!rules_.empty()) return plan_body();
    pending_ = Pending::Headers;
    return std::nullopt;
  }

  Wait on_before_forward(StageContext& context, Resume next) override {
    if (pending_ == Pending::Nothing) return Wait::None;
    if (pending_ == Pending::Upload) return Wait::Body;
    waiting_ = std::make_unique<Waiting>(*this, context, std::move(next));
    waiting_->timer.start_after({});  // a verdict must not come from inside this hook
    return Wait::Resume;
  }
  [[nodiscard]] bool waits_again() const override { return pending_ != Pending::Nothing; }
  void on_finish() override { waiting_.reset(); }

  void on_timer() {
    if (waiting_->queued) return resume(std::nullopt);  // audit mode has waited long enough
    if (pending_ == Pending::Body) return queue_body();
    if (contract_ != nullptr) return queue_headers();
    const ContractPtr* found = find_contract(*waiting_->worker.snapshot(), settings_.name);
    if (found == nullptr) return resume(contract_not_loaded(settings_.name));
    if (*found == nullptr) return waiting_->timer.start_after(kContractPollInterval);
    contract_ = *found;
    auto result = check_head_inline(*contract_, *routed_, scope_.way, scope_.keys);
    if (!result) return queue_headers();
    pending_ = Pending::Nothing;
    resume(on_headers_checked(std::move(*result)));
  }

  void queue_headers() {
    scope_.note_operation(nullptr);
    std::size_t bytes = routed_->head.target.size();
    for (const auto& [name, value] : routed_->head.headers.fields()) bytes += name.size() + value.size();
    auto job = [contract = contract_, request = routed_, way = scope_.way, keys = scope_.keys] {
      return check_head_fully(*contract, *request, way, keys);
    };
    queue(bytes, std::move(job), &ContractCheck::on_headers_checked);
  }

  Verdict on_headers_checked(model::openapi::RequestCheck result) {
    const auto routed = std::exchange(routed_, nullptr);
    scope_.note_operation(result.operation);
    if (result.violation) return conclude(std::move(result.violation));
    if (result.operation == nullptr || result.operation->content.empty()) return std::nullopt;
    rules_ = model::openapi::Contract::body_rules(result, routed->head.headers.fields());
    return plan_body();
  }

  [[nodiscard]] const model::openapi::BodyRule& rule() const { return rules_.front(); }

  Verdict plan_body() {
    const auto length = request_.head.headers.get("content-length");
    if (!has_body_ || length == "0") return check_body({});
    if (length && rule().violation) return conclude(rule().violation);
    // Without a length, only the body shows whether there is one.
    if (rule().type != nullptr || (!length && (rule().violation || rule().operation->body_required)))
      pending_ = Pending::Upload;
    return std::nullopt;
  }

  [[nodiscard]] std::size_t body_bytes_max() const override {
    if (rule().type == nullptr) return 0;
    return settings_.max_body_bytes != 0 ? settings_.max_body_bytes : model::kContractBodyBytesDefault;
  }

  Verdict on_whole_body(const Result<ByteView>& body) override {
    pending_ = Pending::Nothing;
    if (body.ok()) return check_body(*body);
    if (body.error().code != Code::Invalid) {
      if (is_contract_audit(settings_)) return std::nullopt;
      if (scope_.owner) return shed(body.error(), true);
      return EndReport{model::ReasonCode::Overloaded, body.error().message, {}};
    }
    if (rule().type == nullptr) return conclude(rule().violation);
    return conclude(model::openapi::Violation{
        .status = 413,
        .detail = fmt::format("the request body exceeds {} bytes", body_bytes_max()),
        .in = "body"});
  }

  Verdict check_body(ByteView body) {
    if (body.size() <= kInlineValidationBytes) {
      model::json_schema::Budget budget{kInlineValidationSteps};
      model::openapi::RequestCheck result = contract_->check_body(rules_, body, budget);
      if (budget.steps >= 0) return on_body_checked(std::move(result));
    }
    body_ = body;
    pending_ = Pending::Body;
    return std::nullopt;
  }

  void queue_body() {
    const std::size_t bytes = body_.size();
    auto job = [contract = contract_, rules = rules_, body = std::move(body_)] {
      model::json_schema::Budget budget = full_validation_budget(body.size());
      return contract->check_body(rules, body, budget);
    };
    queue(bytes, std::move(job), &ContractCheck::on_body_checked);
  }

  Verdict on_body_checked(model::openapi::RequestCheck result) {
    if (rules_.size() > 1) scope_.note_operation(result.operation);
    return conclude(std::move(result.violation));
  }

  // The job may outlive the request and the snapshot, so it must own its input.
  template <class Job, class Output>
  void queue(std::size_t bytes, Job job, Verdict (ContractCheck::*then)(Output)) {
    pending_ = Pending::Nothing;
    WorkerContext& worker = waiting_->worker;
    const std::string client = quota_holder(*worker.snapshot(), waiting_->from, request_);
    auto ticket = worker.validations().reserve(client, bytes + kValidationJobBytes);
    if (!ticket.ok()) return resume(shed(ticket.error(), scope_.owner || waiting_->from.outsider));
    waiting_->queued = true;
    if (is_contract_audit(settings_)) waiting_->timer.start_after(kAuditWaitMax);
    auto done =
        waiting_->callbacks.bind([this, then](Output result) { resume((this->*then)(std::move(result))); });
    worker.validations().submit(std::move(*ticket), std::move(job), std::move(done),
                                waiting_->callbacks.watch());
  }

  // `limited`: an outside client's excess is not a failure of the service, and no caller's may eject an
  // instance.
  [[nodiscard]] Verdict shed(const Error& why, bool limited) const {
    if (is_contract_audit(settings_)) return std::nullopt;
    OwnAnswer response;
    response.headers.add("retry-after", "1");
    return answered_with(std::move(response),
                         limited ? model::ReasonCode::RateLimited : model::ReasonCode::Overloaded,
                         why.message);
  }

  Verdict conclude(model::openapi::Outcome violation) {
    if (!violation) return std::nullopt;
    Verdict verdict = contract_verdict(std::move(violation), settings_, *scope_.call);
    if (!verdict) log_audited_request(request_, *scope_.call);
    return verdict;
  }

  // May destroy this object.
  void resume(Verdict verdict) {
    Resume next = std::move(waiting_->resume);
    waiting_.reset();
    next(std::move(verdict));
  }

  const ContractScope scope_;
  const model::RouteContract& settings_;
  ProxiedRequest& request_;
  ContractPtr contract_;
  std::shared_ptr<const ProxiedRequest> routed_;  // for Pending::Headers: before later filters changed it
  model::openapi::BodyRules rules_;               // empty until the headers are checked
  Bytes body_;                                    // for Pending::Body
  std::unique_ptr<Waiting> waiting_;
  Pending pending_ = Pending::Nothing;
  bool has_body_ = false;
};

Verdict check_contract(FilterContext& context, const ContractScope& scope) {
  const model::RouteContract& settings = *scope.way.acts->openapi;
  const ContractPtr* found = find_contract(context.snapshot, settings.name);
  if (is_contract_audit(settings) && (found == nullptr || *found == nullptr)) return std::nullopt;
  if (found == nullptr) return contract_not_loaded(settings.name);
  const ContractPtr& contract = *found;
  ProxiedRequest& request = context.request;
  std::optional<model::openapi::RequestCheck> head;
  if (contract != nullptr)
    head = context.worker == nullptr ? check_head_fully(*contract, request, scope.way, scope.keys)
                                     : check_head_inline(*contract, request, scope.way, scope.keys);
  if (!head) {
    context.chain->push_back(std::make_unique<ContractCheck>(context, scope, contract, nullptr));
    return std::nullopt;
  }
  auto& [operation, violation, alternatives] = *head;
  scope.note_operation(operation);
  if (violation) {
    if (is_contract_audit(settings)) context.chain->push_back(std::make_unique<ContractAuditLog>(scope.call));
    return contract_verdict(std::move(violation), settings, *scope.call);
  }
  if (operation != nullptr && !operation->content.empty())
    context.chain->push_back(std::make_unique<ContractCheck>(context, scope, contract, &*head));
  return std::nullopt;
}

Verdict check_route_contract(FilterContext& context) {
  if (context.way == nullptr || !context.way->acts || !context.way->acts->openapi) return std::nullopt;
  if (!context.request.api) context.request.api = std::make_shared<ApiCall>();
  return check_contract(context, {*context.way, context.request.api, stripped_keys(context, *context.way)});
}

Verdict check_service_contract(FilterContext& context) {
  const auto* way = service_filters(context);
  if (way == nullptr || !(*way)->acts->openapi) return std::nullopt;
  std::shared_ptr<ApiCall>& call = context.request.api;
  if (!call) call = std::make_shared<ApiCall>();
  // A request counts for one API on each host, and the route's comes first.
  const bool counts = call->api.empty() || model::same_name(call->api, (*way)->acts->openapi->name);
  return check_contract(
      context, {**way, counts ? call : std::make_shared<ApiCall>(), stripped_keys(context, **way), *way});
}

std::optional<model::Finding> explain_contract(const model::RouteWay& way, const std::string&) {
  if (!way.acts || !way.acts->openapi) return std::nullopt;
  const model::RouteContract& settings = *way.acts->openapi;
  return model::Finding{
      .check = "openapi",
      .what = fmt::format("requests that violate the openapi entry {} are {}", settings.name,
                          is_contract_audit(settings) ? "logged and forwarded" : "rejected")};
}

}  // namespace

extern const HttpFilter kContractFilter{FilterPhase::Route, check_route_contract, explain_contract};
extern const HttpFilter kServiceContractFilter{FilterPhase::Destination, check_service_contract};

}  // namespace mesh::proxy
