// meshctl certificates: list and revoke the certificates that the mesh has issued.
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/identity/revocation.h"

namespace mesh::cli {
namespace {

Status list_certificates(Invocation& run) {
  const std::string path =
      fmt::format("/v1/mesh/certificates?service={}&node={}{}", url_escape(run.flag("service")),
                  url_escape(run.flag("node")), run.has("revoked") ? "&revoked" : "");
  MESH_TRY(json, run.get_json(path));
  MESH_TRY(response, from_json<model::CertificatesResponse>(json));
  Table table({"SERIAL", "NODE", "SERVICE", "EXPIRES", "REVOKED", "REASON"});
  for (const model::ListedCertificate& one : response.certificates)
    table.add({one.serial, one.node, one.service.empty() ? "(node)" : one.service, format_time(one.not_after),
               one.revoked_at ? format_time(floor<seconds>(*one.revoked_at)) : "-", one.reason});
  std::string text = table.text();
  if (response.omitted != 0)
    text += fmt::format("{} more; narrow the list with --service or --node\n", response.omitted);
  run.show(json, text);
  return {};
}

Status revoke_certificate(Invocation& run) {
  MESH_TRY(serial, model::parse_serial(run.argument(0)));
  const std::string path =
      fmt::format("/v1/mesh/certificates/{}?reason={}", serial, url_escape(run.flag("reason")));
  MESH_TRY_STATUS(run.call(net::HttpMethod::Delete, path));
  run.show(JsonValue(true),
           fmt::format("Revoked {}. 'meshctl rollout --wait' returns when every running host enforces it.\n",
                       serial));
  return {};
}

}  // namespace

std::vector<Command> certificates_commands() {
  return {{.path = "certificates list",
           .summary = "List unexpired and revoked certificates",
           .details = "Certificates are renewed long before they expire, so a service has\n"
                      "several on each host.",
           .flags = {{.name = "service", .value = "NAME", .help = "only certificates for this service"},
                     {.name = "node", .value = "NAME", .help = "only certificates issued to this host"},
                     {.name = "revoked", .help = "only revoked certificates"}},
           .examples = {{"meshctl certificates list --service web", "find a serial number"}},
           .run = list_certificates},
          {.path = "certificates revoke",
           .summary = "Revoke one service certificate",
           .details = "Requires acl:write. Agents reject the certificate and close connections that use\n"
                      "it. Its host generates a new key and requests a new certificate. A revocation is\n"
                      "permanent. If the host itself is compromised, use 'meshctl cluster remove'.",
           .arguments = {{.name = "SERIAL", .help = "serial number in hexadecimal, with or without colons"}},
           .flags = {{.name = "reason", .value = "TEXT", .help = "a note to store with the revocation"}},
           .examples = {{"meshctl certificates revoke 5c1f0e6b7a2d49c3b8e4a09d13f7c265 --reason leaked",
                         "after a key was exposed"}},
           .run = revoke_certificate}};
}

}  // namespace mesh::cli
