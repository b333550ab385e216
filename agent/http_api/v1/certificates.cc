// Handlers of /v1/mesh/certificates: listing and revoking issued certificates.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "model/identity/revocation.h"

namespace mesh::agent {

void handlers::certificates_list(std::unique_ptr<Call> call) {
  model::CertificatesRequest request;
  request.service = call->target().query.get("service").value_or("");
  request.node = call->target().query.get("node").value_or("");
  request.revoked_only = call->target().flag("revoked");
  const auto respond = [](std::unique_ptr<Call> done, model::CertificatesResponse response) {
    std::erase_if(response.certificates, [&done](const model::ListedCertificate& one) {
      return !done->rights().shows(to_read(model::AclResource::Node, one.node)) ||
             (!one.service.empty() &&
              !done->rights().shows(to_read(model::AclResource::Service, one.service)));
    });
    done->reply_message(response);
  };
  ask_servers<model::CertificatesResponse>(std::move(call), model::kCertificatesPath, encode(request),
                                           kReadTime, respond);
}

void handlers::certificate_revoke(std::unique_ptr<Call> call) {
  const auto serial = model::parse_serial(call->argument(0));
  if (!serial.ok()) return call->fail(serial.error());
  const std::string reason(call->target().query.get("reason").value_or(""));
  apply_and_show(
      std::move(call), model::make_command(model::CertificateRevokeCommand{*serial, reason}),
      [](Call& done, const AgentView&, const model::CommandResult& result) { answer_applied(done, result); });
}

}  // namespace mesh::agent
