// `meshctl wait`, which is also the last step of `join` and `cluster init`.
#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr Duration kReadyTimeout = seconds(60);
constexpr Duration kReadyPollInterval = milliseconds(100);

Status wait_for_host(Invocation& run) {
  MESH_TRY_STATUS(wait_until_ready(run));
  run.show(JsonValue(JsonMembers{{"Ready", JsonValue(true)}}), "This host is ready\n");
  return {};
}

}  // namespace

Status wait_until_ready(Invocation& run) {
  MESH_TRY(client, run.client(kReadyTimeout));
  const MonoTime deadline = mono_now() + client->timeout();
  for (;;) {
    const auto ready = client->get_json("/v1/mesh/ready");
    if (ready.ok()) return {};
    const Error& why = ready.error();
    if (why.code == Code::NotFound)
      return error(Code::Unsupported, "the running agent is too old to report readiness; restart it");
    if (mono_now() >= deadline) {
      return error(Code::Timeout, "this host is not ready after {}: {}", format_duration(client->timeout()),
                   why.message);
    }
    client->pause(kReadyPollInterval);
  }
}

Command wait_command() {
  return {.path = "wait",
          .summary = "Wait until this host is ready to use the mesh",
          .details =
              "A host is ready when it reaches a leader, is healthy in the catalog, has\n"
              "certificates for its services and has set up traffic steering. Waits for 60 s,\n"
              "or for --timeout.",
          .examples = {{"meshctl wait --timeout 2m", "after starting the daemon without systemd"}},
          .run = wait_for_host};
}

}  // namespace mesh::cli
