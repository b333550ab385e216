// meshctl's way to the agent: HTTP calls over the agent's unix socket or TCP, mostly one at a time. Main thread only.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/function.h"
#include "base/schema/message_json.h"
#include "base/text/json.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/http/client.h"

namespace mesh::cli {

inline constexpr std::string_view kDefaultSocket = "/run/meshd/agent.sock";
inline constexpr std::string_view kDefaultAddress = "127.0.0.1:8500";

// A value, and the flag or variable that supplied it.
struct ClientSetting {
  std::string source{};
  std::string value{};
};
[[nodiscard]] ClientSetting environment_setting(const char* variable);

struct HttpsSettings {
  ClientSetting ca_file{};  // empty: the system's CAs
  ClientSetting certificate_file{};
  ClientSetting key_file{};
  ClientSetting server_name{};
};
[[nodiscard]] Result<net::HttpTls> load_https_settings(const HttpsSettings& settings);

// What the user said about where the agent is and how long to wait.
struct ClientOptions {
  std::string address;   // "[http[s]://]HOST:PORT", "unix:/PATH", or empty: the socket if it is there, else a meshd at kDefaultAddress
  Duration timeout = seconds(10);
  std::string token = {};  // sent along if not empty
  HttpsSettings https{};   // read only for an https address
};

class Client {
 public:
  // Error: Invalid, the address is none, or a TLS file is unusable.
  [[nodiscard]] static Result<std::unique_ptr<Client>> make(const ClientOptions& options);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Consul listens on kDefaultAddress too, so nothing is sent there until meshd has identified itself. Does nothing
  // if the user gave the address or the socket is used. Errors: Unavailable, Timeout. call() and fetch() include it.
  [[nodiscard]] Status identify_agent();

  // A path with query, e.g. "/v1/kv/a?raw". Errors: Unavailable and Timeout with the agent's address and what to try;
  // NotFound (404), Denied (401, 403), Invalid (400), Unavailable and Timeout of the servers, Internal otherwise, each with the
  // agent's own text.
  [[nodiscard]] Result<net::HttpResponse> call(net::HttpMethod method, std::string_view path, Bytes body = {});

  // GET with an answer of any size, which goes to `take` as it comes; the body of the result is empty. Errors also: that of
  // `take`, which is not called again then.
  [[nodiscard]] Result<net::HttpResponse> fetch(std::string_view path, UniqueFunction<Status(ByteView)> take);

  // To the last of these two: if only by a refusal. An Unavailable of the servers is no sign that the agent is gone.
  [[nodiscard]] bool answered() const { return answered_; }
  // The complete body of the last error response to call(), whose error holds only the first line.
  [[nodiscard]] const std::string& error_body() const { return error_body_; }
  // The HTTP status of the last call() or fetch(); 0 without a response.
  [[nodiscard]] int last_status() const { return last_status_; }

  // For commands that do several things at a time: the same as call(), while somebody runs loop(). `done` fires once, later;
  // destroying the result cancels. Fails unless identify_agent() has succeeded.
  using Done = UniqueFunction<void(Result<net::HttpResponse>)>;
  [[nodiscard]] std::unique_ptr<net::Http1Call> begin(net::HttpMethod method, std::string_view path, Duration timeout, Done done);
  // Like begin() with GET, but requests an upgrade to `protocol`. If the agent accepts, `take` gets the connection before `done` runs.
  using TakeConnection = std::function<void(net::HttpConnection)>;
  [[nodiscard]] std::unique_ptr<net::Http1Call> begin_upgrade(std::string_view path, std::string_view protocol, TakeConnection take, Done done);
  [[nodiscard]] net::Loop& loop() { return *loop_; }

  // The process that listens on the agent's unix socket, by the kernel's word. Precondition: it is asked by TCP; Unavailable:
  // nobody listens, or the process cannot be seen from here.
  [[nodiscard]] Result<pid_t> agent_process() const;
  // The address in canonical form. Different schemes, hosts and ports give different texts.
  [[nodiscard]] std::string agent() const;
  // Null for HTTPS and for a host name.
  [[nodiscard]] const net::Endpoint* endpoint() const { return std::get_if<net::Endpoint>(&agent_); }
  // Such an agent is taken to run on another host.
  [[nodiscard]] bool is_remote() const { return endpoint() == nullptr; }

  // `remedy` is added to the error of call() and fetch() if the agent does not know the token.
  void set_token(std::string secret, std::string remedy = {}) {
    token_ = std::move(secret);
    unknown_token_remedy_ = std::move(remedy);
  }
  [[nodiscard]] const std::string& token() const { return token_; }

  // Adds ?dc= to all later requests, unless the name is empty.
  void set_datacenter(std::string name) { datacenter_ = std::move(name); }
  [[nodiscard]] const std::string& datacenter() const { return datacenter_; }

  [[nodiscard]] Duration timeout() const { return timeout_; }
  // For a command whose --timeout limits a wait, and not each request.
  void set_timeout(Duration timeout) { timeout_ = timeout; }
  // Returns when the answer to the last GET may have changed; after a second without an index, without an agent, or if there were several.
  void await_change();
  // X-Consul-Index of that answer; empty: none.
  [[nodiscard]] const std::string& last_index() const { return last_index_; }

  // Between two looks at something that takes its time.
  void pause(Duration duration);

  // The same with an answer that is JSON.
  [[nodiscard]] Result<JsonValue> get_json(std::string_view path);

 private:
  Client(net::HttpDestination destination, net::HttpTls tls, const ClientOptions& options);
  [[nodiscard]] Error rejected(const net::HttpResponse& answer, std::string_view path) const;
  [[nodiscard]] Error unreachable(const Error& cause) const;
  [[nodiscard]] Error slow() const;
  [[nodiscard]] Result<net::HttpResponse> send(net::HttpMethod method, std::string_view path, Bytes body,
                                               std::function<Status(ByteView)> on_body);
  [[nodiscard]] std::unique_ptr<net::Http1Call> start(net::HttpMethod method, std::string_view path, Bytes body, Duration timeout,
                                                     std::function<Status(ByteView)> on_body, Done done,
                                                     std::string_view upgrade = {}, TakeConnection take = {});

  net::HttpDestination agent_;
  net::HttpTls tls_;
  std::shared_ptr<const net::ForwardProxy> proxy_;  // may be null
  Duration timeout_;
  std::string token_;
  std::string unknown_token_remedy_;
  std::string datacenter_;
  bool is_fallback_;                       // agent_ is kDefaultAddress, and the user did not choose it
  std::optional<MonoTime> identified_at_;  // when meshd last identified itself there
  bool answered_ = false;
  bool has_headers_ = false;  // of a response, since send() began
  int last_status_ = 0;
  std::string error_body_;
  std::string last_read_;  // path of the last GET
  std::string last_index_;
  std::size_t reads_ = 0;  // since await_change()
  std::unique_ptr<net::Loop> loop_;
  std::unique_ptr<net::Http1Client> http_;
};

// Reads an agent's JSON response as a message.
template <Message M>
[[nodiscard]] Result<M> read_response(const JsonValue& json) {
  return from_json<M>(json).context("while reading the agent's response");
}

// For a path segment or a query value: everything but RFC 3986's unreserved characters is escaped; '/' is kept if asked.
[[nodiscard]] std::string url_escape(std::string_view text, std::string_view keep = {});

}  // namespace mesh::cli
