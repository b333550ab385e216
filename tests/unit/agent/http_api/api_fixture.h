// A whole HTTP API on one loop: real HTTP over loopback, the real server client, and stand-ins for the agent loop and
// the servers that keep their state in this object.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/http_api/api.h"
#include "base/os/file.h"
#include "model/catalog/catalog.h"
#include "model/catalog/tables.h"
#include "model/problems/problem.h"
#include "net/http/client.h"
#include "net/http/server.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/rpc/rpc_local.h"
#include "tests/test.h"

namespace mesh::agent {

inline constexpr std::string_view kHostA = "4b1c0000-0000-4000-8000-00000000000a";
inline constexpr std::string_view kHostB = "4b1c0000-0000-4000-8000-00000000000b";

inline constexpr std::string_view kGoodToken = "9c1b0000-0000-4000-8000-000000000001";  // that the servers know

class ApiFixture {
 public:
  explicit ApiFixture(AuditLog audit = {});
  // As `meshd dev` is until its first token: everything is allowed.
  void open_like_dev();
  ~ApiFixture();

  struct Ask {
    net::HttpMethod method = net::HttpMethod::Get;
    std::string target;
    Bytes body = {};
    net::HttpHeaders headers = {};
    bool by_socket = false;  // else by TCP
  };
  net::HttpResponse call(Ask ask);
  net::HttpResponse get(const std::string& target) { return call({.target = target}); }
  net::HttpResponse put(const std::string& target, Bytes body = {}) {
    return call({.method = net::HttpMethod::Put, .target = target, .body = std::move(body)});
  }
  net::HttpResponse del(const std::string& target) { return call({.method = net::HttpMethod::Delete, .target = target}); }

  // A request that is not waited for.
  struct Pending {
    bool done = false;
    Result<net::HttpResponse> response = error(Code::Internal, "not answered");
    std::unique_ptr<net::Http1Call> call;
  };
  std::unique_ptr<Pending> start(const std::string& target) { return start(net::HttpMethod::Get, target, {}); }
  std::unique_ptr<Pending> start(net::HttpMethod method, const std::string& target, Bytes body);
  bool wait(std::function<bool()> done) { return loop.run_until(std::move(done), seconds(20)); }

  // Changes of the catalog; visible with the next publish().
  void put_node(std::string_view id, const std::string& name, const std::string& address);
  void put_service(std::string_view node_id, const std::string& id, const std::string& name,
                   std::vector<std::string> tags = {});
  void put_check(std::string_view node_id, const std::string& check_id, const std::string& service_id,
                 model::CheckStatus status);
  void put_intention(const std::string& source, const std::string& destination, model::IntentionAction action);
  void put_config_entry(const model::ConfigEntry& entry);
  // With these rules of its own; its accessor is its secret.
  void put_token(std::string_view secret, std::string_view rules);
  void put_removal(std::string_view node_id);
  void set_command_level(std::uint32_t level);
  void remove_service(std::string_view node_id, const std::string& id);
  void publish();
  // What no intention decides; allow at first.
  void set_default(model::IntentionAction action);
  // Two hosts; web on both (b's is critical), db on a.
  void put_example();

  net::Loop loop{"api"};
  model::Catalog catalog;
  LocalState local;
  bool ready = true;
  bool servers_fail = false;
  bool left = false;
  std::vector<model::Command> commands;  // that the servers got
  std::string command_token;             // with the last one
  model::CommandResult next_result;      // what they answer, with applied as given; index is filled in
  std::optional<Error> next_rejection;   // instead, once
  std::vector<model::JoinTokenCreateRequest> join_tokens;
  std::vector<model::KeyringRequest> keyring;
  std::vector<model::CaRequest> ca;
  model::CaResponse roots;
  model::ProblemList problems{.hash = "1"};
  std::vector<std::string> outdated_hosts;
  MembersPtr members;
  std::vector<gossip::UserEvent> user_events;  // fired ones are added
  std::vector<model::KvReadRequest> kv_reads;
  model::KvReadResponse kv_answer;
  std::vector<model::Session> sessions;        // that may be renewed
  std::uint64_t barrier_index = 0;       // 0: the catalog's
  std::size_t barriers = 0;              // that the servers got
  std::vector<Bytes> saved;              // pieces of the state that servers save
  Status save_ends;                      // how that stream ends
  model::TransferRequest transfer;       // the last one
  ReloadResult reload_ends = std::vector<std::string>();  // what reading the configuration again answers
  std::shared_ptr<proxy::Taps> taps = std::make_shared<proxy::Taps>();
  MetricRegistry metrics;

  [[nodiscard]] HttpApi& api() { return *api_; }
  void release_waiting() { api_->release_waiting(); }
  [[nodiscard]] std::size_t waiting() const { return api_->waiting_reads(); }

 private:
  TempDir folder_ = TempDir::make().value();
  using Done = AgentControl::Done;
  AgentControl control();
  void finish(Status status, Done done);
  void change(model::RowChange row);
  template <class Request>
  void serve(std::string_view path, std::function<Result<Bytes>(const Request&)> answer);
  void serve_all();
  void serve_sessions();
  void serve_status();

  net::RpcServer rpc_;
  std::unique_ptr<net::LocalRpcListener> rpc_listener_;
  std::unique_ptr<net::RpcChannel> channel_;
  std::unique_ptr<ServerClient> servers_;
  std::unique_ptr<HttpApi> api_;
  std::unique_ptr<net::HttpOriginServer> server_;
  std::unique_ptr<net::Http1Client> client_;
};

std::string header_of(const net::HttpResponse& response, std::string_view name);
JsonValue json_of(const net::HttpResponse& response);

}  // namespace mesh::agent
