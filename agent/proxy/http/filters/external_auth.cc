// Holds a request until the service's external authorizer has decided.
#include "agent/proxy/http/authorization.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

class ExternalAuthWait final : public StreamFilter {
 public:
  explicit ExternalAuthWait(std::shared_ptr<const model::ExtAuthz> settings)
      : settings_(std::move(settings)) {}

 private:
  Wait on_before_forward(StageContext& context, Resume resume) override {
    HttpCall& call = context.call;
    Authorization::About about{context.service(), context.from.source.text(), head_for_application(context),
                               call.trace()};
    auto done = [this, &call, next = std::move(resume)]() mutable { next(conclude(call.stage_context())); };
    query_ = std::make_shared<Authorization>(context.worker, settings_, std::move(about), std::move(done));
    call.stages().access.external = query_;
    return Wait::Resume;
  }
  // The query's own timeout must come first, because it may allow the request.
  [[nodiscard]] Duration wait_max() const override {
    return settings_->http_service->target.timeout + kFilterWaitMax;
  }

  [[nodiscard]] Verdict conclude(const StageContext& context) const {
    context.worker.metrics()
        .families()
        .http_authorized.with({context.service().text(), query_->result()})
        .add();
    const AdmissionState state = context.call.stages().access.state;
    Verdict denial = query_->refusal();
    if (denial && state.audited()) report_audit(context, denial->reason, {});
    if (state.overrides_denials()) return std::nullopt;
    return denial;
  }

  void change_application_headers(net::HttpHeaders& headers) override { query_->change(headers); }
  void change_request_trailers(net::HttpHeaders& trailers) override { query_->clean(trailers); }
  void on_finish() override { query_->stop(); }

  const std::shared_ptr<const model::ExtAuthz> settings_;
  std::shared_ptr<Authorization> query_;
};

Verdict require_external_auth(FilterContext& context) {
  const DestinationFacts& to = *context.destination;
  if (to.instance == nullptr || !to.instance->has_authorizer || to.attached) return std::nullopt;
  const auto* found = context.snapshot.authorizers->find(to.service.text());
  if (found == nullptr) return std::nullopt;
  ProxiedRequest& request = context.request;
  if (to.stage != nullptr && to.stage->attempt.beside)
    return EndReport{
        model::ReasonCode::NoAuthorizer, "a hedged request cannot wait for external authorization", {}};
  if (request.head.headers.get(kNestedQueryHeader))  // they might form a cycle
    return EndReport{model::ReasonCode::NoAuthorizer, "external authorizers are nested too deeply", {}};
  if (!request.head.headers.get("authorization")) request.is_private = true;
  request.use_normal_path();
  if (request.has_odd_path() && !to.access.state.overrides_denials())
    return EndReport{model::ReasonCode::DeniedByAuthorizer,
                     "invalid path for external authorization: " + request.path_fault(),
                     {}};
  context.chain->push_back(std::make_unique<ExternalAuthWait>(*found));
  return std::nullopt;
}

}  // namespace

extern const HttpFilter kExternalAuthFilter{FilterPhase::Destination, require_external_auth};

}  // namespace mesh::proxy
