// `kubernetes trust`, `manifest`, `preview` and `cleanup`.
#include <unistd.h>

#include "base/os/file.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/kubernetes/manifest.h"
#include "cli/kubernetes/preview.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/rpc/protocol.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kKubernetesInputBytesMax{1 << 20};

Result<std::string> read_kubernetes_input(const std::string& path) {
  return read_input_file(path == "-" ? "/dev/stdin" : path, kKubernetesInputBytesMax);
}

Result<JsonValue> cluster_login_config(const Invocation& run) {
  const std::string issuer = run.flag("issuer");
  if (issuer.empty())
    return error(Code::Invalid,
                 "--issuer is required; 'kubectl get --raw /.well-known/openid-configuration' shows it");
  if (run.has("public-key") && (run.has("jwks-url") || run.has("ca-file")))
    return error(Code::Invalid, "--public-key cannot be combined with --jwks-url or --ca-file");
  const JsonMembers claims{{"sub", JsonValue(std::string("subject"))},
                           {"/kubernetes.io/node/name", JsonValue(std::string("node"))}};
  JsonMembers config{{"BoundIssuer", JsonValue(issuer)},
                     {"BoundAudiences", json_list({std::string(kKubernetesAudience)})},
                     {"ClaimMappings", JsonValue(claims)}};
  std::vector<std::string> keys;
  for (const std::string& path : run.flags("public-key")) {
    MESH_TRY(key, read_kubernetes_input(path));
    if (key.find("PUBLIC KEY-----") == std::string::npos || key.find("PRIVATE KEY") != std::string::npos)
      return error(Code::Invalid, "--public-key: {} must contain only a public key in PEM, such as sa.pub",
                   path);
    keys.push_back(std::move(key));
  }
  if (!keys.empty())
    config.emplace_back("JWTValidationPubKeys", json_list(keys));
  else
    config.emplace_back(run.has("jwks-url") ? "JWKSURL" : "OIDCDiscoveryURL", run.flag("jwks-url", issuer));
  if (run.has("ca-file")) {
    MESH_TRY(roots, read_kubernetes_input(run.flag("ca-file")));
    config.emplace_back(run.has("jwks-url") ? "JWKSCACert" : "OIDCDiscoveryCACert", std::move(roots));
  }
  return JsonValue(std::move(config));
}

// The rule gives the DaemonSet's pod on each node the name of that node.
Status put_cluster_method(Invocation& run, const std::string& method, JsonValue config) {
  const JsonValue object(JsonMembers{{"Name", JsonValue(method)},
                                     {"Type", JsonValue(std::string("jwt"))},
                                     {"Description", JsonValue(std::string("Nodes of a Kubernetes cluster"))},
                                     {"MaxTokenTTL", JsonValue(std::string("10m"))},
                                     {"Config", std::move(config)}});
  MESH_TRY_STATUS(run.call(net::HttpMethod::Put, "/v1/acl/auth-method", json_text(object)));
  const std::string selector = fmt::format(R"(value.subject == "system:serviceaccount:{}:{}")",
                                           kKubernetesNamespace, kKubernetesAccount);
  MESH_TRY(rules, run.get_json("/v1/acl/binding-rules?authmethod=" + method));
  for (const JsonValue& rule : rules.items())
    if (rule.string_at("Selector") == selector && rule.string_at("BindType") == "node") return {};
  const JsonValue rule(JsonMembers{{"AuthMethod", JsonValue(method)},
                                   {"Selector", JsonValue(selector)},
                                   {"BindType", JsonValue(std::string("node"))},
                                   {"BindName", JsonValue(std::string("${value.node}.join"))}});
  MESH_TRY_STATUS(run.call(net::HttpMethod::Put, "/v1/acl/binding-rule", json_text(rule)));
  return {};
}

Status trust_kubernetes(Invocation& run) {
  if (!model::is_dns_label(run.argument(0)))
    return error(Code::Invalid, "{:?} is not a valid cluster name; use letters, digits and hyphens",
                 run.argument(0));
  MESH_TRY_STATUS(reject_empty_flag(run, "services"));
  MESH_TRY(config, cluster_login_config(run));
  const std::string method = "kubernetes-" + run.argument(0);
  MESH_TRY_STATUS(put_cluster_method(run, method, std::move(config)));
  MESH_TRY(earlier, run.get_json("/v1/mesh/join-tokens"));
  // A release that ignores AuthMethod rejects this lifetime, so it creates no token that works alone.
  JsonMembers body = join_token_options(run);
  body.emplace_back("AuthMethod", method);
  body.emplace_back("Ephemeral", true);
  body.emplace_back("Uses", std::uint64_t{model::kBoundJoinTokenUsesMax});
  body.emplace_back("Life", format_duration(model::kBoundJoinTokenLifeMax));
  body.emplace_back("Description", "Kubernetes cluster " + run.argument(0));
  MESH_TRY(
      made,
      run.call_json(net::HttpMethod::Post, "/v1/mesh/join-tokens", json_text(JsonValue(std::move(body))))
          .context("while creating the join token, which needs this release on the agent and the servers"));
  run.show(made, cell(made, "Text") + "\n");
  for (const JsonValue& token : earlier.at("Tokens").items())
    if (token.string_at("AuthMethod") == method)
      print_warnings(
          {fmt::format("an earlier token for the services {} still admits nodes; after applying the new "
                       "manifest, run 'meshctl token revoke {}'",
                       joined(token.at("Services"), ","), token.string_at("ID"))});
  return {};
}

Status print_kubernetes_manifest(Invocation& run) {
  if (!run.has("image") || !run.has("token-file"))
    return error(Code::Invalid, "--image and --token-file are required");
  MESH_TRY(token, read_kubernetes_input(run.flag("token-file")));
  MESH_TRY(text, kubernetes_manifest({.image = run.flag("image"),
                                      .join_token = std::move(token),
                                      .services = run.flags("service"),
                                      .cni_config_dir = run.flag("cni-conf-dir", kCniConfigDir),
                                      .cni_program_dir = run.flag("cni-bin-dir", kCniProgramDir),
                                      .preserve_client_ip = !run.has("no-preserve-client-ip"),
                                      .all_listeners = !run.has("no-all-listeners"),
                                      .startup_taint = run.has("startup-taint")}));
  run.show(JsonValue(JsonMembers{{"Manifest", JsonValue(text)}}), text);
  return {};
}

Status print_cleanup_manifest(Invocation& run) {
  MESH_TRY(text, kubernetes_cleanup_manifest({.image = run.flag("image"),
                                              .join_token = {},
                                              .cni_config_dir = run.flag("cni-conf-dir", kCniConfigDir)}));
  run.show(JsonValue(JsonMembers{{"Manifest", JsonValue(text)}}), text);
  return {};
}

Status print_namespace_preview(Invocation& run) {
  constexpr std::size_t kListBytesMax = std::size_t{1} << 30;
  if (isatty(STDIN_FILENO) != 0) return error(Code::Invalid, "pipe in the output of '{}'", kPreviewQuery);
  MESH_TRY(text, read_input_file("/dev/stdin", ByteCount{kListBytesMax}));
  MESH_TRY(list, parse_json(text, {.size_max = kListBytesMax, .depth_max = 256})
                     .context("while reading the output of '{}'", kPreviewQuery));
  MESH_TRY(preview, preview_namespace(list, run.argument(0)));
  Table table({"CALLER", "TARGET", "PORT"});
  JsonList rows;
  for (const RefusedCaller& row : preview.refused) {
    table.add({row.caller, row.target, std::to_string(row.port)});
    rows.emplace_back(JsonMembers{
        {"Caller", JsonValue(row.caller)}, {"Target", JsonValue(row.target)}, {"Port", JsonValue(row.port)}});
  }
  std::string report = "No object shows a caller that the running pods would refuse.\n";
  if (!rows.empty()) {
    report =
        table.text() +
        "\nThese callers would be refused, unless they are in the mesh. To allow them, add the port to the\n"
        "pod annotation mesh.open-ports.\n";
    run.set_exit(Exit::Denied);
  }
  const std::vector<std::string> warnings(preview.warnings.begin(), preview.warnings.end());
  const JsonValue services = json_list({preview.services.begin(), preview.services.end()});
  report +=
      fmt::format("Service names, unless the manifest maps them: {}\n", printable(joined(services, " ")));
  print_warnings(warnings);
  run.show(JsonValue(JsonMembers{{"Refused", JsonValue(std::move(rows))},
                                 {"Services", services},
                                 {"Warnings", json_list(warnings)}}),
           report + "To find other callers, join with the namespace label mesh.exposure=count first.\n");
  return {};
}

Command preview_command() {
  return {
      .path = "kubernetes preview",
      .summary = "List the callers that a namespace would refuse in the mesh",
      .details =
          "Needs no agent. Exits with status 4 if it finds a caller. Reads the output of:\n\n"
          "    kubectl get -A -o json ns,pods,services,endpointslices,ingresses,apiservices,\\\n"
          "    crds,validatingwebhookconfigurations,mutatingwebhookconfigurations",
      .arguments = {{.name = "NAMESPACE", .help = "the namespace that is about to join"}},
      .examples = {{"meshctl kubernetes preview shop <cluster.json", "before labelling the namespace shop"}},
      .run = print_namespace_preview};
}

Command cleanup_command() {
  return {
      .path = "kubernetes cleanup",
      .summary = "Print a DaemonSet that removes the mesh from Kubernetes nodes",
      .details =
          "For nodes whose agent was deleted before its namespace. Needs no agent.\n"
          "Apply the output with kubectl, and delete it once its pods are ready.",
      .flags = {{.name = "image", .value = "IMAGE", .help = "the release's image in your registry; required"},
                {.name = "cni-conf-dir",
                 .value = "DIR",
                 .help = "the nodes' CNI configuration (default: /etc/cni/net.d)"}},
      .examples = {{"meshctl kubernetes cleanup --image registry.example.com/meshd:1",
                    "print YAML for 'kubectl apply'"}},
      .run = print_cleanup_manifest};
}

}  // namespace

std::vector<Command> kubernetes_commands() {
  return {
      {.path = "kubernetes trust",
       .summary = "Let the nodes of a Kubernetes cluster join the mesh",
       .details = "Creates or updates the auth method kubernetes-NAME, and prints a join token for\n"
                  "'kubernetes manifest'. The token admits a node only with its service account token.\n"
                  "By default, the servers fetch the cluster's keys from the issuer. Requires the same\n"
                  "permissions as 'token join'. See docs/kubernetes.md.",
       .arguments = {{.name = "NAME", .help = "a name for the cluster"}},
       .flags = {{.name = "issuer", .value = "URL", .help = "the cluster's service account issuer; required"},
                 {.name = "jwks-url", .value = "URL", .help = "fetch the keys from here instead"},
                 {.name = "ca-file",
                  .value = "FILE",
                  .help = "CA of the issuer or the JWKS URL (default: the system's)"},
                 {.name = "public-key",
                  .value = "FILE",
                  .help = "use this PEM key and fetch none; repeatable",
                  .repeated = true},
                 {.name = "services",
                  .value = "PATTERNS",
                  .help = "services the nodes may register, such as shop--* (default: all)"},
                 {.name = "server-address",
                  .value = "HOST[:PORT]",
                  .help = "additional DNS name or address of the servers; repeatable",
                  .repeated = true}},
       .examples = {{"meshctl kubernetes trust prod --issuer https://oidc.example.com",
                     "for a public issuer"}},
       .run = trust_kubernetes},
      {.path = "kubernetes manifest",
       .summary = "Print the DaemonSet that runs the agent on Kubernetes nodes",
       .details = "Needs no agent. Apply the output with kubectl; deleting it uninstalls the agents.",
       .flags =
           {{.name = "image", .value = "IMAGE", .help = "the release's image in your registry; required"},
            {.name = "token-file",
             .value = "FILE",
             .help = "the output of 'kubernetes trust', or - for standard input; required"},
            {.name = "service",
             .value = "NS/ACCOUNT=NAME",
             .help = "service name for a service account (default: NS--ACCOUNT); repeatable",
             .repeated = true},
            {.name = "cni-conf-dir",
             .value = "DIR",
             .help = "the nodes' CNI configuration (default: /etc/cni/net.d)"},
            {.name = "cni-bin-dir", .value = "DIR", .help = "the nodes' CNI plugins (default: /opt/cni/bin)"},
            {.name = "no-preserve-client-ip", .help = "pods see mesh clients at their own address"},
            {.name = "no-all-listeners", .help = "only declared ports of pods are reachable"},
            {.name = "startup-taint", .help = "let each agent remove its node's startup taint"}},
       .examples =
           {{"meshctl kubernetes manifest --image registry.example.com/meshd:1 --token-file join-token",
             "print YAML for 'kubectl apply'"}},
       .run = print_kubernetes_manifest},
      preview_command(),
      cleanup_command()};
}

}  // namespace mesh::cli
