// meshctl login and logout.
#include <fcntl.h>
#include <fmt/format.h>

#include "base/os/file.h"
#include "base/os/spawn.h"
#include "base/text/integer.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/login/callback_server.h"
#include "cli/login/saved_address.h"
#include "cli/login/saved_login.h"
#include "cli/output.h"
#include "model/acl/oidc_login.h"
#include "model/names.h"
#include "net/crypto/random_uuid.h"
#include "net/loop/loop.h"
#include "net/oidc/discovery.h"
#include "net/oidc/responses.h"

namespace mesh::cli {
namespace {

using model::OidcLoginRequest;
using model::OidcLoginResponse;

constexpr Duration kLoginSlowDown = seconds(5);  // RFC 8628 section 3.5

Result<std::string> choose_login_method(Invocation& run, const Client& client) {
  const auto methods = run.get_json("/v1/mesh/oidc/methods");
  if (!methods.ok() && methods.error().code == Code::NotFound)
    return error(Code::Unsupported, "the agent does not support single sign-on; upgrade and restart it");
  if (!methods.ok() && given_address(run).empty() && !client.answered())
    return methods.error().reworded("{}; on a workstation, use --address https://HOST:PORT",
                                    methods.error().message);
  if (!methods.ok()) return methods.error();
  std::vector<std::string> names;
  for (const JsonValue& method : methods->items()) names.push_back(printable(cell(method, "Name")));
  if (names.empty())
    return error(Code::NotFound,
                 "there is no auth method of type oidc; create one with PUT /v1/acl/auth-method, or ask an "
                 "operator for a token");
  if (!run.has("method") && names.size() == 1) return names.front();
  for (const std::string& name : names)
    if (model::same_name(name, run.flag("method"))) return name;
  return error(Code::Invalid, "--method must be one of: {}", fmt::join(names, ", "));
}

Result<OidcLoginResponse> begin_login(Invocation& run, std::string_view path,
                                      const OidcLoginRequest& request) {
  MESH_TRY(json, run.call_json(net::HttpMethod::Post, path, to_json(request)));
  MESH_TRY(response, read_response<OidcLoginResponse>(json));
  MESH_TRY_STATUS(
      net::HttpUrl::parse(response.auth_url, net::HttpUrl::Schemes::HttpAndHttps).context("AuthURL"));
  return response;
}

// A failure is harmless, because the URL has been printed.
void open_browser(const std::string& url) {
  std::string browser = environment_value("BROWSER");
  // Without a display, xdg-open would start a text browser that has no terminal.
  if (browser.empty() && environment_value("DISPLAY").empty() && environment_value("WAYLAND_DISPLAY").empty())
    return;
  const UniqueFd discard(open("/dev/null", O_WRONLY | O_CLOEXEC));
  (void)spawn({browser.empty() ? "xdg-open" : browser, url}, {.output = discard.get()});
}

Result<JsonValue> redeem_login_code(Invocation& run, OidcLoginRequest request,
                                    const net::QueryParameters& redirect) {
  if (const auto code = redirect.get("error"))
    return error(Code::Denied, "the OIDC provider returned {}",
                 net::oidc_error_text(*code, redirect.get("error_description").value_or("")));
  request.code = redirect.get("code").value_or("");
  request.issuer = redirect.get("iss").value_or("");
  return run.call_json(net::HttpMethod::Post, "/v1/acl/oidc/callback", to_json(request));
}

Result<JsonValue> log_in_by_browser(Invocation& run, Client& client, OidcLoginRequest request,
                                    Duration timeout) {
  const auto port = parse_integer<std::uint16_t>(run.flag("callback-port", "8550"));
  if (!port)
    return error(Code::Invalid, "--callback-port: '{}' is not a port number", run.flag("callback-port"));
  CallbackServer server(client.loop());
  MESH_TRY(redirect_uri, server.listen(*port));
  request.redirect_uri = redirect_uri;
  MESH_TRY(started, begin_login(run, "/v1/acl/oidc/auth-url", request));
  MESH_TRY(query, net::QueryParameters::parse(started.auth_url.substr(started.auth_url.find('?') + 1)));
  request.state = query.get("state").value_or("");
  fmt::print(stderr, "To sign in, open this URL in a browser on this host:\n\n  {}\n\n", started.auth_url);
  if (!run.has("no-browser")) open_browser(started.auth_url);
  MESH_TRY(redirect, server.wait(request.state, timeout));
  auto token = redeem_login_code(run, std::move(request), redirect);
  if (token.ok())
    server.respond(200, fmt::format("Signed in as {}. You can close this tab.", cell(*token, "User")));
  else
    server.respond(403, "Sign-in failed: " + token.error().message);
  return token;
}

Result<JsonValue> log_in_by_device(Invocation& run, Client& client, OidcLoginRequest request,
                                   Duration timeout) {
  auto begun = begin_login(run, "/v1/mesh/oidc/device", request);
  // Most providers publish a device endpoint, but reject the clients for which it is not enabled.
  if (!begun.ok() && client.last_status() >= 500 && begun.error().code != Code::Unavailable)
    return error(
        begun.error().code,
        "{}; without the device flow, connect with 'ssh -L 8550:localhost:8550' and use --no-browser",
        begun.error().message);
  MESH_TRY(started, std::move(begun));
  request.state = started.state;
  fmt::print(stderr, "To sign in, open this URL in any browser and confirm the code {}:\n\n  {}\n\n",
             printable(started.user_code), started.auth_url);
  const MonoTime deadline = client.loop().now() + timeout;
  Duration interval = std::max<Duration>(started.interval, seconds(1));
  while (client.loop().now() < deadline) {
    client.pause(std::min(interval, deadline - client.loop().now()));
    auto response = run.call_json(net::HttpMethod::Post, "/v1/mesh/oidc/poll", to_json(request));
    // An election or a rate limit passes, and the state stays valid.
    if (!response.ok() && response.error().code == Code::Unavailable && client.answered()) continue;
    if (!response.ok() || response->find("Pending") == nullptr) return response;
    if (cell(*response, "Pending") == "slow_down") interval += kLoginSlowDown;
  }
  return error(Code::Timeout, "the code was not confirmed within {}; run 'meshctl login' again",
               format_duration(timeout));
}

// Succeeds if the token has already expired or been deleted.
Status revoke_login(Client& client, const SavedLogin& login) {
  client.set_token(login.secret);
  const auto response = client.call(net::HttpMethod::Post, "/v1/acl/logout");
  return response.ok() || response.error().cause == ErrorCause::UnknownToken ||
                 response.error().cause == ErrorCause::NotLoginToken
             ? Status()
             : response.error();
}

Status store_login(const Invocation& run, Client& client, const SavedLogin& login) {
  if (run.has("token-sink-file"))
    return write_file_atomic(run.flag("token-sink-file"), login.secret, {.mode = 0600});
  const auto previous = read_saved_login(client.agent());
  MESH_TRY_STATUS(save_login(client.agent(), login));
  if (previous.ok() && *previous && !revoke_login(client, **previous).ok())
    print_warnings({"the previous login could not be revoked, and stays valid until it expires"});
  if (!environment_value("MESHD_TOKEN_FILE").empty())
    print_warnings({"MESHD_TOKEN_FILE overrides this login; unset it"});
  return {};
}

enum class LoginStep : std::uint8_t { Login, Logout };

// Whether a command without an address means an agent on this host, which may be stopped. A logout does only
// if there is a login to end.
bool defaults_to_local_agent(const Invocation& run, LoginStep step) {
  const auto client = run.make_client(seconds(10));
  if (!client.ok()) return true;
  const auto login = read_saved_login((*client)->agent());
  return !login.ok() || *login || (step == LoginStep::Login && (*client)->identify_agent().ok());
}

Status apply_saved_address(Invocation& run, LoginStep step) {
  const bool applies =
      !given_address(run).empty() || (has_https_login() && !defaults_to_local_agent(run, step));
  return applies ? use_saved_address(run) : Status();
}

Status run_login(Invocation& run) {
  const bool wants_browser = run.has("callback-port") || run.has("no-browser");
  if (run.has("device") && wants_browser)
    return error(Code::Invalid, "--device cannot be combined with --callback-port or --no-browser");
  MESH_TRY_STATUS(reject_empty_flag(run, "token-sink-file"));
  MESH_TRY(timeout, run.timeout(model::kOidcLoginTime));
  if (given_address(run).empty()) MESH_TRY_STATUS(apply_saved_address(run, LoginStep::Login));
  MESH_TRY(client, run.client(model::kOidcStepTime + seconds(5)));
  if (!run.has("token-sink-file")) MESH_TRY_STATUS(saved_login_path(client->agent()));
  MESH_TRY(method, choose_login_method(run, *client));
  const OidcLoginRequest request{.method = method, .client_nonce = net::random_uuid()};
  const bool device = run.has("device") || (!wants_browser && !environment_value("SSH_CONNECTION").empty());
  MESH_TRY(token, (device ? log_in_by_device : log_in_by_browser)(run, *client, request, timeout));
  MESH_TRY(login, read_response<SavedLogin>(token));
  login.flags = connection_flags(run, client->agent());
  if (Status stored = store_login(run, *client, login); !stored.ok()) {
    (void)revoke_login(*client, login);
    return stored;
  }
  JsonMembers shown = token.members();
  std::erase_if(shown, [](const auto& member) { return member.first == "SecretID"; });
  run.show(JsonValue(std::move(shown)),
           fmt::format("signed in as {} until {}\n", printable(login.user),
                       format_time(std::chrono::floor<seconds>(login.expires_at))));
  return {};
}

Status run_logout(Invocation& run) {
  if (!run.has("secret-file")) MESH_TRY_STATUS(apply_saved_address(run, LoginStep::Logout));
  MESH_TRY(client, run.client());
  const auto login = read_saved_login(client->agent());
  if (run.has("secret-file")) {
    MESH_TRY_STATUS(run.call(net::HttpMethod::Post, "/v1/acl/logout"));
  } else if (login.ok() && !*login) {
    run.show(JsonValue(false), fmt::format("not signed in at {}\n", client->agent()));
    return {};
  } else {
    MESH_TRY(path, saved_login_path(client->agent()));
    // Locally the file goes even if the servers are down, so that root has its permissions for the repair.
    if (!client->is_remote()) MESH_TRY_STATUS(remove_tree(path));
    const Status revoked = login.ok() ? revoke_login(*client, **login) : Status();
    if (client->is_remote() && !revoked.ok())
      return revoked.error().reworded("you are still signed in: {}", revoked.error().message);
    if (client->is_remote()) MESH_TRY_STATUS(remove_tree(path));
    if (!revoked.ok())
      return error(revoked.error().code,
                   "removed the saved login, but its token stays valid until it expires: {}",
                   revoked.error().message);
  }
  run.show(JsonValue(true), "signed out\n");
  return {};
}

}  // namespace

std::vector<Command> login_commands() {
  return {
      {.path = "login",
       .summary = "Sign in through an OpenID Connect provider",
       .details = "Saves an ACL token in ~/.config/meshd/logins, which later commands send to the same\n"
                  "agent. Opens a browser, or uses the device flow in an SSH session.",
       .flags =
           {{.name = "method", .value = "NAME", .help = "auth method of type oidc (default: the only one)"},
            {.name = "device", .help = "use the device flow, with a browser on any host"},
            {.name = "no-browser", .help = "use the browser flow, but only print the URL"},
            {.name = "callback-port",
             .value = "PORT",
             .help = "loopback port for the browser's redirect (default: 8550)"},
            {.name = "token-sink-file",
             .value = "FILE",
             .help = "write the token's secret here instead of saving the login"},
            {.name = "timeout", .value = "TIME", .help = "how long to wait for the sign-in (default: 10m)"}},
       .examples = {{"meshctl login", "sign in with a browser"},
                    {"meshctl login --device --method okta", "sign in from a remote shell"}},
       .run = run_login},
      {.path = "logout",
       .summary = "Revoke and remove the token of 'meshctl login'",
       .details = "On a host without an agent, the default address is that of your only login.\n"
                  "With --secret-file, revokes that token instead.",
       .examples = {{"meshctl logout", "sign out"}},
       .run = run_logout}};
}

}  // namespace mesh::cli
