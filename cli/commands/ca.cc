#include <filesystem>
#include <optional>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/encoding.h"
#include "base/text/secret_text.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/rpc/protocol.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kCaPath = "/v1/mesh/ca";
constexpr std::size_t kIdShown = 12;  // characters; ids are told apart by them, and 'revoke' takes them
constexpr ByteCount kAuthorityFileBytesMax{24 * 1024};

std::string short_id(const std::string& id) { return id.substr(0, kIdShown); }

std::string roots_text(const model::CaResponse& use) {
  Table roots({"ROOT", "SUBJECT", "STATE", "VALID UNTIL", "TRUSTED UNTIL", "NODES", "SERVICES"});
  for (const model::RootUse& root : use.roots)
    roots.add({short_id(root.id), root.subject, std::string(enum_text(root.state)), format_time(root.not_after),
               format_time(root.trusted_until.value_or(root.not_after)), std::to_string(root.nodes), std::to_string(root.services)});
  std::string text = roots.text();
  for (const model::RootUse& root : use.roots)
    if (!root.issuer.empty()) text += printable(fmt::format("{} was issued by {}", short_id(root.id), root.issuer)) + "\n";
  for (const model::RootLaggard& each : use.behind)
    text += printable(fmt::format("{} has not switched to the new root; certificates from the previous root: {}, valid until {}",
                                  each.name, each.certificates, format_time(each.until))) + "\n";
  return text;
}

Status ask(Invocation& run, net::HttpMethod method, const std::string& path, Bytes body = {}) {
  MESH_TRY(json, run.call_json(method, path, std::move(body)));
  return run.show_response(json, roots_text);
}

Status ca_status(Invocation& run) { return ask(run, net::HttpMethod::Get, std::string(kCaPath)); }

Status rotate_root(Invocation& run) {
  if (run.has("certificate") != run.has("key"))
    return error(Code::Invalid, "--certificate and --key must be used together; the key is the CA's private key, or the file written by 'ca request'");
  if (!run.has("certificate")) return ask(run, net::HttpMethod::Post, std::string(kCaPath));
  MESH_TRY(certificate, read_file(run.flag("certificate"), kAuthorityFileBytesMax));
  MESH_TRY(key, read_file(run.flag("key"), kAuthorityFileBytesMax));
  model::CaRequest request;
  request.certificate = decode_text(certificate);
  request.key = decode_secret_text(key);
  return ask(run, net::HttpMethod::Put, std::string(kCaPath), to_json(request));
}

Status request_authority(Invocation& run) {
  const std::string& path = run.argument(0);
  if (std::error_code ignored; std::filesystem::exists(path, ignored))
    return error(Code::Conflict, "{} already exists and may hold the key of an earlier request; choose another file name", path);
  MESH_TRY(json, run.call_json(net::HttpMethod::Post, std::string(kCaPath) + "/request"));
  MESH_TRY(made, read_response<model::CaResponse>(json));
  MESH_TRY_STATUS(write_file_atomic(path, made.sealed_key, {.mode = 0600}));
  run.show(json, made.csr);
  return {};
}

std::string drill_text(const model::CaResponse& result) {
  std::string text = "A test root was created and cross-signed, and its certificates verify against both roots. Nothing was changed.\n";
  if (result.risks.empty()) text += "All hosts are ready for a rotation.\n";
  for (const model::RootRisk& each : result.risks)
    text += printable(fmt::format("{} is not ready for a rotation: {}", each.name, each.why)) + "\n";
  return text;
}

Status drill(Invocation& run) {
  MESH_TRY(json, run.call_json(net::HttpMethod::Post, std::string(kCaPath) + "?drill"));
  return run.show_response(json, drill_text);
}
Status revoke_root(Invocation& run) {
  if (run.has("force")) MESH_TRY_STATUS(confirm_on_terminal(run, "Permanently revoke this root? Hosts that still use it will be cut off."));
  return ask(run, net::HttpMethod::Delete, fmt::format("{}/{}{}", kCaPath, url_escape(run.argument(0)), run.has("force") ? "?force" : ""));
}

}  // namespace

std::vector<Command> ca_commands() {
  return {{.path = "ca status",
           .summary = "List the trusted CA roots and their usage",
           .details = "Also lists each host that still has certificates from a retired root.",
           .examples = {{"meshctl ca status", "list the roots, starting with the active one"}},
           .run = ca_status},
          {.path = "ca rotate",
           .summary = "Rotate the CA key and certificate without downtime",
           .details = "Requires root or group mesh on a server, or a token with acl:write.\n\n"
                      "The new root starts signing immediately. Both roots are trusted, so no\n"
                      "connection is closed, and all hosts renew their certificates within minutes. The\n"
                      "old root is removed after eight days, when its last certificate has expired, or\n"
                      "by 'ca revoke'. Without --certificate the new root is self-signed, even if an\n"
                      "external CA issued the current one. See docs/certificates.md.",
           .flags = {{.name = "certificate", .value = "FILE", .help = "your own root or intermediate CA certificate: PEM, P-256"},
                     {.name = "key", .value = "FILE", .help = "private key: unencrypted PEM, or the file written by 'ca request'"}},
           .examples = {{"meshctl ca rotate", "rotate periodically, or when a person with access to ca.key leaves"},
                        {"meshctl ca rotate --certificate mesh.crt --key mesh.key", "use an intermediate CA under your organization's root"}},
           .run = rotate_root},
          {.path = "ca request",
           .summary = "Print a certificate signing request for an external CA",
           .details = "Requires the same permissions as 'ca rotate' and does not change the cluster. A\n"
                      "server generates a key and encrypts it so that only this cluster's servers can\n"
                      "use it. Have the request signed as a CA certificate, then pass the certificate\n"
                      "and KEY to 'ca rotate'.",
           .arguments = {{.name = "KEY", .help = "file to create for the encrypted key"}},
           .examples = {{"meshctl ca request mesh.key", "request an intermediate certificate from an offline root"}},
           .run = request_authority},
          {.path = "ca drill",
           .summary = "Test whether a CA rotation would succeed (dry run)",
           .details = "Requires the same permissions as 'ca rotate'. The leader creates a test root in\n"
                      "a separate trust domain and verifies a certificate from it. The output lists\n"
                      "each host that is not renewing its certificates, with the reason. Those hosts\n"
                      "would lose connectivity when the current root is removed.",
           .examples = {{"meshctl ca drill", "check the hosts before a rotation"}},
           .run = drill},
          {.path = "ca revoke",
           .summary = "Stop trusting a retired CA root",
           .details = "Requires the same permissions as 'ca rotate'. Closes connections that use the\n"
                      "root's certificates, so applications must reconnect, and invalidates join tokens\n"
                      "created before the rotation. Fails while a server is down or has no certificate\n"
                      "from the new root. To remove a single host, use 'cluster remove'.",
           .arguments = {{.name = "ROOT", .help = "root ID or ID prefix, from 'ca status'"}},
           .flags = {{.name = "force", .help = "revoke even if it disconnects hosts that still use the root"}},
           .examples = {{"meshctl ca revoke 5a2f09c1d4e7", "run after 'ca rotate' if the old key may be compromised"}},
           .run = revoke_root}};
}

}  // namespace mesh::cli
