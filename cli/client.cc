#include "cli/client.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "base/ascii.h"
#include "base/os/fd.h"
#include "base/os/file.h"
#include "base/text/message_decoder.h"
#include "base/text/scan.h"
#include "base/text/time_text.h"
#include "cli/output.h"
#include "model/rpc/protocol.h"
#include "net/http/forward_proxy.h"
#include "net/loop/loop.h"
#include "net/socket/sockets.h"
#include "net/tls/system_roots.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kAnswerBytesMax = 64 * 1024 * 1024;
constexpr std::size_t kRefusalBytesMax = 4096;
constexpr JsonLimits kAnswerJson{.size_max = kAnswerBytesMax};
// No release serves this path. Every release adds X-Mesh-Error to its rejection, even while it starts.
constexpr std::string_view kIdentifyPath = "/v1/mesh/identify";
constexpr Duration kIdentifiedFor = seconds(1);

net::Endpoint default_socket() { return net::Endpoint(net::UnixPath{std::string(kDefaultSocket)}); }

bool has_default_socket() {
  struct stat info{};
  return stat(std::string(kDefaultSocket).c_str(), &info) == 0 && S_ISSOCK(info.st_mode);
}

Result<net::HttpDestination> parse_agent_address(std::string address) {
  if (address.empty()) address = has_default_socket() ? default_socket().to_string() : std::string(kDefaultAddress);
  const std::string bare = address.substr(address.starts_with("http://") ? std::strlen("http://") : 0);
  const auto literal = net::Endpoint::parse(bare);
  if (literal.ok()) return net::HttpDestination(*literal);
  if (bare.starts_with("unix:")) return literal.error();
  const bool has_scheme = address.find("://") != address.npos;
  auto url = net::HttpUrl::parse(has_scheme ? address : "http://" + address, net::HttpUrl::Schemes::HttpAndHttps);
  if (!url.ok() || url->target != "/" || (!has_scheme && !address.ends_with(fmt::format(":{}", url->port))))
    return error(Code::Invalid, "\"{}\" is not HOST:PORT, https://HOST:PORT or unix:/PATH", printable(address));
  const auto ip = net::IpAddress::parse(url->host == "localhost" ? "127.0.0.1" : url->host);
  if (ip.ok() && !url->tls) return net::HttpDestination(net::Endpoint(*ip, url->port));
  return net::HttpDestination(std::move(*url));
}

Result<Bytes> read_pem_setting(const ClientSetting& file) {
  return read_input_file(file.value, ByteCount{net::kOutsidePemBytesMax}).context("in {}", file.source);
}

// Who logged in at this terminal or session, also behind sudo.
std::string login_name() {
  char name[256];
  return getlogin_r(name, sizeof name) == 0 ? name : "";
}

// Of an answer, for a person: nothing in it steers a terminal.
std::string first_line(std::string_view text) {
  const auto end = text.find_first_of("\r\n");
  return printable(text.substr(0, end));
}

// Consul's clients repeat a 500 and nothing else, so the agent says beside it what passes by itself.
Code code_beside(const net::HttpResponse& answer) {
  const auto kind = answer.headers.get("X-Mesh-Error");
  for (const Code code : {Code::Unavailable, Code::Timeout})
    if (kind == code_name(code)) return code;
  return Code::Internal;
}

Code code_of_response(const net::HttpResponse& answer) {
  switch (answer.status) {
    case 400: return Code::Invalid;
    case 401:
    case 403: return Code::Denied;
    case 404: return Code::NotFound;
    case 429:
    case 503: return Code::Unavailable;
    case 504: return Code::Timeout;
    default: return code_beside(answer);
  }
}

// As in Consul, a listing that the token cannot read is empty. Its hint tells it from one that has no items.
std::string_view hidden_listing_reason(const net::HttpResponse& answer) {
  const std::string_view hint = answer.headers.get("X-Mesh-Hint").value_or("");
  return (answer.status == 200 || answer.status == 404) && is_permission_denial(received_cause(answer.headers.get(kCauseHeader), Code::Denied, hint)) ? hint : std::string_view();
}

bool is_successful_response(const net::HttpResponse& answer) { return answer.status / 100 == 2 && hidden_listing_reason(answer).empty(); }

Error refusal(const net::HttpResponse& answer, std::string_view path, std::string_view unknown_token_remedy = {}) {
  if (const std::string_view reason = hidden_listing_reason(answer); !reason.empty()) return error(Code::Denied, "{}", printable(reason));
  std::string text = first_line(answer.body);
  if (text.empty()) text = fmt::format("{} ({})", net::reason_phrase(answer.status), answer.status);
  if (const auto hint = answer.headers.get("X-Mesh-Hint")) text += ": " + printable(*hint);
  if (answer.status == 404 && answer.body.empty()) text = fmt::format("{}: {}", path, text);
  const Code code = code_of_response(answer);
  const ErrorCause cause = received_cause(answer.headers.get(kCauseHeader), code, answer.body);
  if (!unknown_token_remedy.empty() && cause == ErrorCause::UnknownToken) text += fmt::format("; {}", unknown_token_remedy);
  return Error(code, std::move(text)).because(cause);
}

// The code selects the exit status.
Error with_exit_code(Code code, Error failure) {
  failure.code = code;
  return failure;
}

// HTTPS_PROXY and NO_PROXY, as curl reads them.
Result<std::shared_ptr<const net::ForwardProxy>> proxy_from_environment() {
  const auto either = [](const char* lower, const char* upper) { return environment_setting(environment_setting(lower).value.empty() ? upper : lower); };
  const auto [variable, url] = either("https_proxy", "HTTPS_PROXY");
  const std::string exempt = either("no_proxy", "NO_PROXY").value;
  if (url.empty() || exempt == "*") return std::shared_ptr<const net::ForwardProxy>();
  MESH_TRY(proxy, net::ForwardProxy::parse(url.find("://") == url.npos ? "http://" + url : url).context("in {}", variable));
  for (std::string_view rest = exempt; !rest.empty();)
    if (const std::string_view host = trimmed(take_until(rest, ',')); !host.empty()) proxy.no_proxy.emplace_back(host);
  return std::make_shared<const net::ForwardProxy>(std::move(proxy));
}

}  // namespace

ClientSetting environment_setting(const char* variable) {
  const char* value = std::getenv(variable);
  return {variable, value == nullptr ? "" : value};
}

Result<net::HttpTls> load_https_settings(const HttpsSettings& settings) {
  const auto& [ca_file, certificate_file, key_file, server_name] = settings;
  if (server_name.value.size() > net::kServerNameBytesMax) return error(Code::Invalid, "{} exceeds {} bytes", server_name.source, net::kServerNameBytesMax);
  MESH_TRY(roots, ca_file.value.empty() ? net::read_system_roots() : read_pem_setting(ca_file));
  MESH_TRY(trust, net::TrustBundle::from_pem({roots}, net::TlsWorld::Outside).context("in {}", ca_file.source));
  if (certificate_file.value.empty()) return net::HttpTls{trust, nullptr, server_name.value};
  if (key_file.value.empty()) return error(Code::Invalid, "{} requires {}", certificate_file.source, key_file.source);
  MESH_TRY(certificate, read_pem_setting(certificate_file));
  MESH_TRY(key, read_pem_setting(key_file));
  MESH_TRY(identity, net::TlsIdentity::from_pem(certificate, key, net::TlsWorld::Outside).context("in {} and {}", certificate_file.source, key_file.source));
  return net::HttpTls{trust, identity, server_name.value};
}

Client::Client(net::HttpDestination destination, net::HttpTls tls, const ClientOptions& options)
    : agent_(std::move(destination)),
      tls_(std::move(tls)),
      timeout_(options.timeout),
      token_(options.token),
      is_fallback_(options.address.empty() && !std::get<net::Endpoint>(agent_).is_unix()),
      loop_(std::make_unique<net::Loop>("meshctl")),
      http_(std::make_unique<net::Http1Client>(*loop_)) {}

Client::~Client() = default;

Result<std::unique_ptr<Client>> Client::make(const ClientOptions& options) {
  MESH_TRY(destination, parse_agent_address(options.address).context("in --address"));
  auto tls = options.address.starts_with("https://") ? load_https_settings(options.https) : net::HttpTls{};
  if (!tls.ok()) return with_exit_code(Code::Invalid, tls.error());
  std::unique_ptr<Client> client(new Client(std::move(destination), std::move(*tls), options));
  if (!options.address.starts_with("https://")) return client;
  MESH_TRY(proxy, proxy_from_environment());
  client->proxy_ = std::move(proxy);
  return client;
}

Error Client::rejected(const net::HttpResponse& answer, std::string_view path) const {
  Error why = refusal(answer, path, unknown_token_remedy_);
  if (is_remote() && token_.empty() && is_permission_denial(why.cause)) why.message += "; with single sign-on, run 'meshctl login' for this address";
  return why;
}

// Connection errors say where the agent was looked for and what to try.
Error Client::unreachable(const Error& cause) const {
  if (cause.code == Code::Unauthenticated)
    return with_exit_code(Code::Unavailable, cause)
        .reworded("cannot establish TLS with the agent at {}: {}; check --ca-file, --tls-server-name and --client-cert", agent(), cause.message);
  const std::string_view remedy = cause.code == Code::Corrupt && tls_.trust == nullptr ? "if the port uses TLS, start the address with https://"
                                  : is_remote() ? "check the host name and the port, which is ports.https of an agent, or ports.forward of a forwarding host"
                                                : "is meshd running? Run 'meshctl doctor' for details, or select another agent with --address";
  return cause.reworded("no response from the agent at {}: {}; {}", agent(), cause.message, remedy);
}

// Where nobody listens the kernel says so at once: what is slow is most often what the agent waits for.
Error Client::slow() const {
  return error(Code::Timeout, "no response within {} from the agent at {}: {}", format_duration(timeout_), agent(),
               is_remote() ? "a firewall may block it, or it may be waiting for the servers. Use a longer --timeout to see its error"
                           : "it may be waiting for the servers. Use a longer --timeout to see its error, 'meshctl doctor' to test the servers, "
                             "or 'systemctl status meshd' to check the agent");
}

std::string Client::agent() const {
  const net::Endpoint* literal = endpoint();
  return literal != nullptr ? literal->to_string() : std::get<net::HttpUrl>(agent_).origin();
}

Status Client::identify_agent() {
  if (!is_fallback_ || (identified_at_ && loop_->now() < *identified_at_ + kIdentifiedFor)) return {};
  identified_at_.reset();
  if (has_default_socket()) {  // the agent has started in the meantime
    agent_ = default_socket();
    is_fallback_ = false;
    return {};
  }
  std::optional<Result<net::HttpResponse>> response;
  const auto call = http_->send({.method = net::HttpMethod::Get, .method_text = "GET", .target = std::string(kIdentifyPath)},
                                {.to = agent_, .deadline = loop_->now() + timeout_, .body_bytes_max = kAnswerBytesMax},
                                [&response](Result<net::HttpResponse> result) { response = std::move(result); });
  loop_->run_until([&response] { return response.has_value(); }, timeout_ + seconds(1));
  if (!response || (!response->ok() && response->error().code == Code::Timeout)) return slow();
  if (!response->ok()) return unreachable(with_exit_code(Code::Unavailable, response->error()));
  if (!(*response)->headers.get("X-Mesh-Error"))
    return error(Code::Unavailable,
                 "{} does not exist, and the server at {} is not meshd (it may be Consul); start meshd, or select an agent with --address",
                 kDefaultSocket, agent());
  identified_at_ = loop_->now();
  return {};
}

Result<net::HttpResponse> Client::call(net::HttpMethod method, std::string_view path, Bytes body) {
  MESH_TRY(answer, send(method, path, std::move(body), nullptr));
  if (is_successful_response(answer)) return answer;
  error_body_ = answer.body;
  return rejected(answer, path);
}

Result<net::HttpResponse> Client::fetch(std::string_view path, UniqueFunction<Status(ByteView)> take) {
  Status taken;
  Bytes front;  // of a refusal it is the text
  auto answer = send(net::HttpMethod::Get, path, {}, [&](ByteView piece) {
    if (front.size() < kRefusalBytesMax) front += piece.substr(0, kRefusalBytesMax - front.size());
    if (taken.ok()) taken = take(piece);
    return Status();
  });
  if (!answer.ok()) return std::move(answer).error();
  if (!is_successful_response(*answer)) {
    answer->body = std::move(front);
    return rejected(*answer, path);
  }
  if (!taken.ok()) return taken.error();
  return answer;
}

std::unique_ptr<net::Http1Call> Client::begin(net::HttpMethod method, std::string_view path, Duration timeout, Done done) {
  return start(method, path, {}, timeout, nullptr, [path = std::string(path), done = std::move(done)](Result<net::HttpResponse> answer) mutable {
    if (answer.ok() && !is_successful_response(*answer)) answer = refusal(*answer, path);
    done(std::move(answer));
  });
}

std::unique_ptr<net::Http1Call> Client::begin_upgrade(std::string_view path, std::string_view protocol, TakeConnection take, Done done) {
  auto finish = [path = std::string(path), done = std::move(done)](Result<net::HttpResponse> answer) mutable {
    if (answer.ok() && answer->status != 101) answer = refusal(*answer, path);
    done(std::move(answer));
  };
  return start(net::HttpMethod::Get, path, {}, timeout_, nullptr, std::move(finish), protocol, std::move(take));
}

std::unique_ptr<net::Http1Call> Client::start(net::HttpMethod method, std::string_view path, Bytes body, Duration timeout,
                                             std::function<Status(ByteView)> on_body, Done done,
                                             std::string_view upgrade, TakeConnection take) {
  net::HttpRequest request{.method = method,
                           .method_text = std::string(net::method_name(method)),
                           .target = std::string(path),
                           .body = std::move(body)};
  if (!datacenter_.empty())
    request.target += (path.find('?') == path.npos ? "?dc=" : "&dc=") + url_escape(datacenter_);
  request.headers.add(model::kPatienceHeader, format_duration(timeout));
  if (std::string login = login_name(); !login.empty()) request.headers.add(model::kLoginHeader, login);
  if (!token_.empty()) request.headers.add("X-Consul-Token", token_);
  net::HttpCallOptions options{.to = agent_, .deadline = loop_->now() + timeout, .body_bytes_max = kAnswerBytesMax, .tls = tls_, .on_body = std::move(on_body)};
  options.proxy = proxy_;
  request.upgrade = upgrade;
  options.on_upgraded = std::move(take);
  options.on_head = [this](const net::HttpResponse&) { has_headers_ = true; };
  if (is_fallback_ && !identified_at_) options.to = default_socket();
  if (auto* url = std::get_if<net::HttpUrl>(&options.to)) url->target = request.target;
  return http_->send(std::move(request), std::move(options), [this, next = std::move(done)](Result<net::HttpResponse> response) mutable {
    // Commands would take an unknown host name for a missing key or entry.
    if (is_remote() && !response.ok() && response.error().code == Code::NotFound) response = with_exit_code(Code::Unavailable, response.error());
    next(std::move(response));
  });
}

Result<net::HttpResponse> Client::send(net::HttpMethod method, std::string_view path, Bytes body,
                                       std::function<Status(ByteView)> on_body) {
  if (Status identified = identify_agent(); !identified.ok()) {
    answered_ = false;
    last_status_ = 0;
    last_index_.clear();
    return std::move(identified).error();
  }
  std::optional<Result<net::HttpResponse>> answer;
  has_headers_ = false;
  const bool streams = on_body != nullptr;
  const auto call = start(method, path, std::move(body), timeout_, std::move(on_body),
                          [&answer](Result<net::HttpResponse> result) { answer = std::move(result); });
  loop_->run_until([&answer] { return answer.has_value(); }, timeout_ + seconds(1));
  answered_ = answer && answer->ok();
  last_status_ = answered_ ? (*answer)->status : 0;
  if (method == net::HttpMethod::Get) ++reads_, last_read_ = path, last_index_ = answered_ ? (*answer)->headers.get("X-Consul-Index").value_or("") : "";
  const bool timed_out = !answer || (!answer->ok() && answer->error().code == Code::Timeout);
  if (timed_out && has_headers_)
    return error(Code::Timeout, "the time limit of {} ended the {}; use a longer --timeout to receive more", format_duration(timeout_),
                 streams ? "stream" : "response");
  if (timed_out) return slow();
  if (!answer->ok()) return unreachable(answer->error());
  return std::move(*answer);
}

Result<pid_t> Client::agent_process() const {
  const net::Endpoint* local = endpoint();
  if (local == nullptr || !local->is_unix()) return error(Code::Precondition, "cannot identify the agent's process through {}; use --address unix:/PATH", agent());
  const UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const net::SocketName name = net::to_socket_name(*local);
  ucred who{};
  socklen_t size = sizeof who;
  if (!fd || ::connect(fd.get(), name.get(), name.size) != 0 || getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &who, &size) != 0)
    return net::socket_error(agent(), errno);
  if (who.pid <= 0) return error(Code::Unavailable, "the agent at {} runs in another process namespace", agent());
  return who.pid;
}

void Client::await_change() {
  constexpr Duration kWait = minutes(5), kWithJitter = minutes(6), kWithoutIndex = seconds(1);
  std::optional<bool> waited;
  if (std::exchange(reads_, 0) == 1 && !last_index_.empty() && identify_agent().ok()) {
    const std::string path = fmt::format("{}{}index={}&wait={}", last_read_, last_read_.find('?') == std::string::npos ? '?' : '&', last_index_, format_duration(kWait));
    const auto call = start(net::HttpMethod::Get, path, {}, kWithJitter, [](ByteView) { return Status(); },
                            [&waited](const Result<net::HttpResponse>& answer) { waited = answer.ok() && answer->headers.get("X-Consul-Index").has_value(); });
    loop_->run_until([&waited] { return waited.has_value(); }, kWithJitter);
  }
  if (!waited.value_or(false)) pause(kWithoutIndex);
}

void Client::pause(Duration duration) {
  loop_->run_until([] { return false; }, duration);
}

Result<JsonValue> Client::get_json(std::string_view path) {
  MESH_TRY(answer, call(net::HttpMethod::Get, path));
  return parse_json(answer.body, kAnswerJson).context("while reading the response to {}", path);
}

std::string url_escape(std::string_view text, std::string_view keep) {
  std::string out;
  for (const char c : text) {
    const bool plain = is_letter(c) || is_digit(c) || std::string_view("-._~").find(c) != std::string_view::npos || keep.find(c) != std::string_view::npos;
    if (plain) out += c;
    else out += fmt::format("%{:02X}", static_cast<unsigned char>(c));
  }
  return out;
}

}  // namespace mesh::cli
