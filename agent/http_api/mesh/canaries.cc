// Handlers for /v1/mesh/canaries: a canary's progress and its manual control. The leader serves both.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "model/acl/permit.h"
#include "model/routing/canary_control.h"

namespace mesh::agent {
namespace {

using OnCanaryProgress = UniqueFunction<void(std::unique_ptr<Call>, model::CanaryProgress)>;

void send_canary_request(std::unique_ptr<Call> call, model::CanaryRequest request, OnCanaryProgress then) {
  request.service = call->argument(0);
  request.token = call->caller().token;
  const Duration timeout = request.action == model::CanaryAction::None ? kReadTime : kWriteTime;
  auto on_reply = [then = std::move(then)](std::unique_ptr<Call> done, const Result<Bytes>& reply) mutable {
    if (!reply.ok() && reply.error().code == Code::Unsupported)
      return done->fail(error(Code::Unsupported,
                              "canary control is unavailable; upgrade every server first "
                              "(see 'meshctl cluster status')"));
    auto progress = reply.ok() ? decode<model::CanaryProgress>(*reply) : reply.error();
    progress.ok() ? then(std::move(done), std::move(*progress)) : done->fail(progress.error());
  };
  request_from_servers(std::move(call), model::kCanaryControlPath, encode(request), timeout,
                       std::move(on_reply));
}

// Responds once this agent's catalog has the version that the response describes.
void reply_canary_changed(std::unique_ptr<Call> call, model::CanaryProgress progress) {
  model::CommandResult written;
  written.index = progress.modify_index;
  show_when_held(std::move(call), written,
                 [progress = std::move(progress)](Call& done, const AgentView&, const model::CommandResult&) {
                   done.reply_message(progress);
                 });
}

Result<model::CanaryRequest> canary_action_request(const Call& call) {
  using enum model::CanaryAction;
  MESH_TRY_STATUS(call.check_datacenter());
  const std::string_view name = call.target().query.get("action").value_or("");
  model::CanaryRequest request;
  for (const model::CanaryAction action : {Promote, Pause, Resume, Abort})
    if (enum_text(action) == name) request.action = action;
  if (request.action == None)
    return error(Code::Invalid, "action: \"{}\" is invalid; use promote, pause, resume or abort", name);
  request.full = call.target().flag("full");
  if (request.full && request.action != Promote)
    return error(Code::Invalid, "full: applies only to action=promote");
  MESH_TRY(cas, call.target().number("cas"));
  request.cas = cas;
  request.by = user_of(call);
  return request;
}

bool permits_splitter(Call& call, model::AclAccess access) {
  return call.permits(model::need_of(model::ConfigKind::ServiceSplitter, call.argument(0), access));
}

}  // namespace

void handlers::canary_get(std::unique_ptr<Call> call) {
  if (!permits_splitter(*call, model::AclAccess::Read)) return;
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  send_canary_request(std::move(call), {}, [](std::unique_ptr<Call> done, const model::CanaryProgress& now) {
    done->reply_message(now);
  });
}

void handlers::canary_control(std::unique_ptr<Call> call) {
  if (!permits_splitter(*call, model::AclAccess::Write)) return;
  auto request = canary_action_request(*call);
  if (!request.ok()) return call->fail(request.error());
  if (request->cas || request->action != model::CanaryAction::Promote)
    return send_canary_request(std::move(call), std::move(*request), reply_canary_changed);
  // A request may be retried, and only the index keeps a promotion from being applied twice.
  auto promote = [wanted = std::move(*request)](std::unique_ptr<Call> next,
                                                const model::CanaryProgress& now) mutable {
    wanted.cas = now.modify_index;
    send_canary_request(std::move(next), std::move(wanted), reply_canary_changed);
  };
  send_canary_request(std::move(call), {}, std::move(promote));
}

}  // namespace mesh::agent
