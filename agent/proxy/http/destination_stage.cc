#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

// Shows a filter what earlier attempts have sent.
Verdict replay_to(StreamFilter& filter, RequestBody& body) {
  if (!body.replayed().empty())
    if (Verdict verdict = filter.on_request_body(body.replayed())) return verdict;
  if (!body.has_ended()) return std::nullopt;
  filter.change_request_trailers(body.trailers());
  filter.on_request_end(body.trailers());
  return std::nullopt;
}

}  // namespace

Step DestinationStage::operator()(StageContext& context) {
  context.instance = context.call.local_instance();
  const Step step = run(context, 0);
  if (step == Step::Continue || !context.attempt.beside) return step;
  on_selected(context);  // cancels any wait
  return context.respond({model::ReasonCode::PolicyUnavailable, "the hedged attempt was not admitted", {}});
}

Step DestinationStage::resume(StageContext& context, std::size_t next) {
  context.port = attached_->port;
  context.instance = context.call.local_instance();  // the snapshot may have changed during the wait
  const bool needs_port = attached_->had_address || context.instance == nullptr;
  if (needs_port && resolve_port(context) == Step::Respond) return Step::Respond;
  const Step step = await_filters(context, next);
  return step == Step::Continue ? run(context, attached_->position + 1) : step;
}

Step DestinationStage::run(StageContext& context, std::size_t position) {
  HttpStages& stages = context.call.stages();
  FilterChain& chain = stages.filters;
  DestinationFacts facts{context.service(), context.instance, stages.access, &context};
  FilterContext input{*context.worker.snapshot(),
                      context.from,
                      context.request,
                      &chain,
                      nullptr,
                      nullptr,
                      &context.worker,
                      &facts};
  for (const auto list = destination_filters(); position < list.size(); ++position) {
    const std::size_t first = chain.size();
    if (attached_) facts.attached = attached_->passed.test(position);
    Verdict verdict = list[position]->on_request_headers(input);
    if (!verdict && chain.size() == first) continue;
    if (!attached_ && chain.size() != first)
      attached_ = std::make_unique<Attached>(Attached{facts.service.text(), first, first});
    for (std::size_t index = first; !verdict && index < chain.size(); ++index)
      verdict = chain[index]->on_start(context);
    if (verdict) return context.respond(std::move(*verdict));
    attached_->position = position;
    attached_->had_address = context.address != nullptr;
    context.port = attached_->port = std::string(context.port);
    if (const Step step = await_filters(context, first); step != Step::Continue) return step;
  }
  return Step::Continue;
}

Step DestinationStage::await_filters(StageContext& context, std::size_t next) {
  const FilterChain& chain = context.call.stages().filters;
  for (; next < chain.size(); ++next)
    if (context.call.filter_waits(context, next)) return Step::Pause;
  for (std::size_t index = attached_->accepted; index < chain.size(); ++index)
    if (Verdict verdict = replay_to(*chain[index], context.call.body()))
      return context.respond(std::move(*verdict));
  attached_->accepted = chain.size();
  attached_->passed.set(attached_->position);
  return Step::Continue;
}

void DestinationStage::detach_stale(StageContext& context) {
  FilterChain& chain = context.call.stages().filters;
  const bool same_service = attached_->service == context.service().text();
  for (; chain.size() > (same_service ? attached_->accepted : attached_->first); chain.pop_back()) {
    chain.back()->on_finish();
    context.worker.loop().destroy_later(std::move(chain.back()));  // it may be on the call stack
  }
  if (!same_service) attached_.reset();
}

}  // namespace mesh::proxy
