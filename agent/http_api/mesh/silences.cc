// The handlers of /v1/mesh/silences. Only servers hold silences, and only the leader knows the problems.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/bodies.h"
#include "model/acl/permit.h"
#include "model/problems/problem_list.h"
#include "model/problems/problem_names.h"

namespace mesh::agent {
namespace {

model::ProblemsRequest silences_request(const Call& call) {
  model::ProblemsRequest request;
  request.viewer = {call.target().bearer.accessor, call.target().bearer.may_do_all};
  return request;
}

// The servers decide about the particular silence.
Status check_may_change_silences(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY_STATUS(
      model::permit(call.rights(), call.view().catalog, model::make_command(model::SilenceDeleteCommand{})));
  if (has_level(call, model::kSilenceLevel)) return {};
  return error(Code::Unsupported, "silences need command level {}; upgrade every server",
               model::kSilenceLevel);
}

Result<model::Command> silence_command(const model::ProblemList& list, const std::string& id,
                                       const GrantBody& body) {
  const auto problem = std::ranges::find(list.problems, id, &model::Problem::id);
  if (problem == list.problems.end())
    return error(Code::NotFound,
                 "there is no problem with this ID; 'meshctl problems' lists the current ones");
  if (problem->rule == "hidden")
    return error(Code::Denied, "Permission denied: this token cannot read the details of problem {}", id);
  model::SilencePutCommand command{model::silence_of(*problem), body.life};
  command.silence.why = body.why;
  MESH_TRY_STATUS(model::check_silence(command));
  return model::make_command(std::move(command));
}

}  // namespace

void handlers::silences_list(std::unique_ptr<Call> call) {
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  if (!has_level(*call, model::kSilenceLevel)) return call->reply_json("[]");
  model::ProblemsRequest request = silences_request(*call);
  request.silences = true;
  const auto respond = [](std::unique_ptr<Call> done, model::ProblemList list) {
    std::ranges::sort(list.silences, {}, &model::ProblemSilence::until);
    done->reply(done->json([&list](JsonWriter& out) {
      out.begin_list();
      for (const model::ProblemSilence& silence : list.silences) write_json(out, silence);
      out.end_list();
    }));
  };
  ask_servers<model::ProblemList>(std::move(call), model::kProblemsPath, encode(request), kReadTime, respond);
}

void handlers::silence_put(std::unique_ptr<Call> call) {
  if (const Status may = check_may_change_silences(*call); !may.ok()) return call->fail(may.error());
  const std::string id(call->target().query.get("problem").value_or(""));
  if (id.empty())
    return call->fail(error(Code::Invalid, "problem is required: an ID from /v1/mesh/problems"));
  const auto body = call->body_as<GrantBody>();  // the same fields
  if (!body.ok()) return call->fail(body.error());
  const auto write = [id, wanted = *body](std::unique_ptr<Call> listed, const model::ProblemList& list) {
    auto command = silence_command(list, id, wanted);
    if (!command.ok()) return listed->fail(command.error());
    command->by = user_of(*listed);
    apply(std::move(listed), std::move(*command), [](Call& done, const model::CommandResult& result) {
      done.reply_json(fmt::format(R"({{"ID":"{}"}})", result.id));
    });
  };
  Bytes request = encode(silences_request(*call));
  ask_servers<model::ProblemList>(std::move(call), model::kProblemsPath, std::move(request), kReadTime,
                                  write);
}

void handlers::silence_delete(std::unique_ptr<Call> call) {
  if (const Status may = check_may_change_silences(*call); !may.ok()) return call->fail(may.error());
  model::Command command = model::make_command(model::SilenceDeleteCommand{call->argument(0)});
  command.by = user_of(*call);
  agent::apply(std::move(call), std::move(command));
}

}  // namespace mesh::agent
