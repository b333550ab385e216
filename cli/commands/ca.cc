#include <filesystem>
#include <optional>

#include "base/os/file.h"
#include "base/schema/message_json.h"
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

// None: printed as JSON.
Result<std::optional<model::CaResponse>> fetch(Invocation& run, net::HttpMethod method, const std::string& path, Bytes body = {}) {
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->call(method, path, std::move(body)));
  MESH_TRY(json, parse_json(answer.body).context("while reading the agent's answer"));
  if (run.json()) {
    run.print_json(json);
    return std::optional<model::CaResponse>();
  }
  MESH_TRY(use, from_json<model::CaResponse>(json).context("while reading the agent's answer"));
  return std::optional(std::move(use));
}

Status ask(Invocation& run, net::HttpMethod method, const std::string& path, Bytes body = {}) {
  MESH_TRY(told, fetch(run, method, path, std::move(body)));
  if (!told) return {};
  const model::CaResponse& use = *told;
  Table roots({"ROOT", "SUBJECT", "STATE", "VALID UNTIL", "TRUSTED UNTIL", "NODES", "SERVICES"});
  for (const model::RootUse& root : use.roots)
    roots.add({short_id(root.id), root.subject, std::string(enum_text(root.state)), format_time(root.not_after),
               format_time(root.trusted_until.value_or(root.not_after)), std::to_string(root.nodes), std::to_string(root.services)});
  run.print(roots.text());
  for (const model::RootUse& root : use.roots)
    if (!root.issuer.empty()) run.print(printable(fmt::format("{} was issued by {}", short_id(root.id), root.issuer)) + "\n");
  for (const model::RootLaggard& each : use.behind)
    run.print(printable(fmt::format("{} has not taken up the new root; certificates of the one before: {}, until {}", each.name, each.certificates,
                                    format_time(each.until))) + "\n");
  return {};
}

Status ca_status(Invocation& run) { return ask(run, net::HttpMethod::Get, std::string(kCaPath)); }

Status rotate_root(Invocation& run) {
  if (run.has("certificate") != run.has("key"))
    return error(Code::Invalid, "--certificate and --key go together; the key is the CA's own, or the file that 'ca request' wrote");
  if (!run.has("certificate")) return ask(run, net::HttpMethod::Post, std::string(kCaPath));
  MESH_TRY(certificate, read_file(run.flag("certificate"), kAuthorityFileBytesMax));
  MESH_TRY(key, read_file(run.flag("key"), kAuthorityFileBytesMax));
  model::CaRequest request;
  request.certificate = std::move(certificate);
  request.key = std::move(key);
  return ask(run, net::HttpMethod::Put, std::string(kCaPath), to_json(request));
}

Status request_authority(Invocation& run) {
  const std::string& path = run.argument(0);
  if (std::error_code ignored; std::filesystem::exists(path, ignored))
    return error(Code::Conflict, "{} exists, and may be the key of an earlier request: name another file", path);
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->call(net::HttpMethod::Post, std::string(kCaPath) + "/request"));
  MESH_TRY(json, parse_json(answer.body).context("while reading the agent's answer"));
  MESH_TRY(made, from_json<model::CaResponse>(json).context("while reading the agent's answer"));
  MESH_TRY_STATUS(write_file_atomic(path, made.sealed_key, {.mode = 0600}));
  run.show(json, made.csr);
  return {};
}

Status drill(Invocation& run) {
  MESH_TRY(told, fetch(run, net::HttpMethod::Post, std::string(kCaPath) + "?drill"));
  if (!told) return {};
  run.print("A new root was made, signed by the present one, and what it signs is believed by both. Nothing was changed.\n");
  if (told->risks.empty()) run.print("All hosts would follow.\n");
  for (const model::RootRisk& each : told->risks) run.print(printable(fmt::format("{} would not follow: {}", each.name, each.why)) + "\n");
  return {};
}
Status revoke_root(Invocation& run) {
  return ask(run, net::HttpMethod::Delete, fmt::format("{}/{}{}", kCaPath, url_escape(run.argument(0)), run.has("force") ? "?force" : ""));
}

}  // namespace

std::vector<Command> ca_commands() {
  return {{.path = "ca status",
           .summary = "The roots that the mesh trusts, and whose certificates are of which",
           .details = "Below the table stands each host that still has certificates of a root that signs no more.",
           .examples = {{"meshctl ca status", "one line for each root, the one that signs first"}},
           .run = ca_status},
          {.path = "ca rotate",
           .summary = "Replace the key and certificate of the mesh's authority, under load",
           .details = "Needs root or group mesh on a server, or a token with acl:write. A new root signs at once, and both are trusted: no connection\n"
                      "ends. All hosts renew their certificates within minutes. The old root goes by itself when the last certificate of it\n"
                      "has run out, after eight days, or by 'ca revoke'. Without --certificate the mesh makes a self-signed root,\n"
                      "also if the present one was issued by an outside CA.",
           .flags = {{.name = "certificate", .value = "FILE", .help = "your own root or intermediate CA certificate: PEM, P-256"},
                     {.name = "key", .value = "FILE", .help = "its key: unencrypted PEM, or the file that 'ca request' wrote"}},
           .examples = {{"meshctl ca rotate", "now and then, and when somebody who had ca.key of a server has gone"},
                        {"meshctl ca rotate --certificate mesh.crt --key mesh.key", "sign below your company's root"}},
           .run = rotate_root},
          {.path = "ca request",
           .summary = "Print a certificate request for an outside CA to sign; changes nothing",
           .details = "Needs what 'ca rotate' needs. A server makes a key and seals it, so that only this cluster's servers can\n"
                      "use it. Have the request signed as a CA certificate, then give that and KEY to 'ca rotate'.",
           .arguments = {{.name = "KEY", .help = "a new file, for the sealed key"}},
           .examples = {{"meshctl ca request mesh.key", "for a root that stays offline"}},
           .run = request_authority},
          {.path = "ca drill",
           .summary = "Say who would break if 'ca rotate' were run now; changes nothing",
           .details = "Needs what 'ca rotate' needs. The server that leads makes a root in a trust domain of its own and tries what it signs. Below\n"
                      "stands each host that does not renew its certificates as it should, with the reason: it would be cut off when the\n"
                      "present root goes.",
           .examples = {{"meshctl ca drill", "before a rotation"}},
           .run = drill},
          {.path = "ca revoke",
           .summary = "Trust a root that was replaced no longer",
           .details = "Needs what 'ca rotate' needs. Connections that were made with certificates of it end; programs connect anew. Join tokens\n"
                      "from before the rotation end, too. Refused while a server is away, or has no certificate of the new root. To take a\n"
                      "single host out use 'cluster remove'.",
           .arguments = {{.name = "ROOT", .help = "its id, or how it begins, as 'ca status' shows it"}},
           .flags = {{.name = "force", .help = "also if hosts that have not taken up the new root are cut off"}},
           .examples = {{"meshctl ca revoke 5a2f09c1d4e7", "after 'ca rotate', when the old key may be in wrong hands"}},
           .run = revoke_root}};
}

}  // namespace mesh::cli
