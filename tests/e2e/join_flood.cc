// Guesses at a join token, as many as a server lets through: a real token with another secret, from one address or several.
// Usage: join_flood TOKEN-FILE SECONDS CONNECTIONS [SOURCE-ADDRESS...]. Prints how often each outcome came, a line each.
#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <fmt/core.h>

#include "base/check.h"
#include "base/os/file.h"
#include "model/identity/join_ticket.h"
#include "model/rpc/protocol.h"
#include "model/identity/spiffe.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/crypto/random_uuid.h"
#include "net/rpc/rpc_http2.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"
#include "net/tls/certificate.h"
#include "net/tls/handshake.h"

namespace {

using namespace mesh;

constexpr Duration kAttemptTimeMax = seconds(10);
constexpr int kCallsAtATime = 4;  // what a connection without a certificate may

struct Attack {
  net::Loop loop{"flood"};
  net::HandshakePool pool{{.threads = 1}};
  net::Endpoint server;
  std::vector<net::IpAddress> sources;
  net::TlsClientOptions tls;
  Bytes request;
  std::map<std::string, std::uint64_t> outcomes;
  std::size_t next_source = 0;
  bool over = false;

  void count(std::string_view stage, const Error& why) { ++outcomes[fmt::format("{} {}", stage, code_name(why.code))]; }
};

// One connection after the other, each with as many guesses as it lives for.
class Guesser {
 public:
  explicit Guesser(Attack& attack) : attack_(attack) { connect(); }

 private:
  void connect() {
    net::ConnectOptions options{.deadline = attack_.loop.now() + kAttemptTimeMax};
    if (!attack_.sources.empty()) options.source = attack_.sources[attack_.next_source++ % attack_.sources.size()];
    connect_ = std::make_unique<net::StreamConnect>(attack_.loop, attack_.server, options, [this](auto stream) {
      if (!stream.ok()) return again("connect", stream.error());
      handshake_ = std::make_unique<net::TlsHandshake>(attack_.pool, std::move(*stream), attack_.tls, [this](auto done) {
        done.ok() ? guess_over(std::move(*done)) : again("handshake", done.error());
      });
    });
  }
  void again(std::string_view stage, const Error& why) {
    attack_.count(stage, why);
    if (attack_.over) return;
    pause_ = std::make_unique<net::Timer>(attack_.loop, [this] { connect(); });
    pause_->start_after(milliseconds(1));
  }
  void guess_over(std::unique_ptr<net::TlsStream> stream) {
    ++attack_.outcomes["connected"];
    channel_ = std::make_unique<net::RpcHttp2Channel>(std::move(stream), net::RpcHttp2ChannelOptions{},
                                                      [this](const Status&) { again("closed", error(Code::Unavailable, "closed")); });
    calls_.clear();
    calls_.resize(kCallsAtATime);
    for (std::size_t i = 0; i < calls_.size(); ++i) guess(i);
  }
  void guess(std::size_t place) {
    calls_[place] = channel_->call({model::kJoinPath}, attack_.request, attack_.loop.now() + kAttemptTimeMax, [this, place](auto reply) {
      CHECK(!reply.ok(), "a wrong secret was let in");
      attack_.count("join", reply.error());
      if (channel_->accepting() && !attack_.over) attack_.loop.defer([this, place] { guess(place); });
    });
  }

  Attack& attack_;
  std::unique_ptr<net::StreamConnect> connect_;
  std::unique_ptr<net::TlsHandshake> handshake_;
  std::unique_ptr<net::Timer> pause_;
  std::unique_ptr<net::RpcHttp2Channel> channel_;
  std::vector<std::unique_ptr<net::RpcCall>> calls_;
};

Status prepare(Attack& attack, const std::string& token_file) {
  MESH_TRY(text, read_file(token_file, ByteCount(model::kJoinTicketTextMax)));
  MESH_TRY(ticket, model::JoinTicket::parse(text));
  MESH_TRY(server, net::Endpoint::parse(ticket.servers.front()));
  MESH_TRY(csr, net::make_csr(net::make_key_pem()));
  attack.server = server;
  attack.tls.pinned_root_key_hash = ticket.ca_key_hash;
  attack.tls.server_name = model::server_sni(ticket.datacenter, model::trust_domain(ticket.cluster_id, ticket.domain));
  attack.tls.alpn = {"h2"};
  model::JoinRequest request;
  request.version = model::kJoinVersion;
  request.cluster_id = ticket.cluster_id;
  request.datacenter = ticket.datacenter;
  request.token_id = ticket.token_id;
  request.secret = net::random_bytes(model::kJoinSecretBytes);
  request.node_id = model::NodeId(net::random_uuid());
  request.node_name = "guesser";
  request.kind = ticket.kind;
  request.csr = std::move(csr);
  attack.request = encode(request);
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 4) return 2;
  Attack attack;
  if (const Status ready = prepare(attack, argv[1]); !ready.ok()) {
    std::fprintf(stderr, "join_flood: %s\n", ready.error().message.c_str());
    return 1;
  }
  for (int i = 4; i < argc; ++i) attack.sources.push_back(net::IpAddress::parse(argv[i]).value());
  std::vector<std::unique_ptr<Guesser>> guessers;
  for (int i = 0; i < std::atoi(argv[3]); ++i) guessers.push_back(std::make_unique<Guesser>(attack));
  (void)attack.loop.run_until([] { return false; }, seconds(std::atoi(argv[2])));
  attack.over = true;
  guessers.clear();
  for (const auto& [outcome, count] : attack.outcomes) std::printf("%s %lu\n", outcome.c_str(), count);
}
