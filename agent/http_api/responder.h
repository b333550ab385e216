// The destination of a read's response: a local HTTP client or another agent. API loop only.
#pragma once

#include "agent/http_api/target.h"
#include "agent/http_api/transfers.h"
#include "net/http/server.h"
#include "net/shared_bytes.h"

namespace mesh::agent {

struct HiddenSecrets;
struct Route;

inline constexpr std::size_t kUnstreamedBytesMax = std::size_t{1} << 20;

// Exactly one call ends the request.
class Responder {
 public:
  explicit Responder(std::string client) : client_(std::move(client)) {}
  virtual ~Responder() = default;
  Responder(const Responder&) = delete;
  Responder& operator=(const Responder&) = delete;

  virtual void reply(net::HttpResponse response) = 0;
  // For a body that may be large, or shared with other requests.
  virtual void send(net::HttpResponse headers, const net::SharedBytes& body);
  // For a body with placeholders of token secrets. The default sends it unchanged.
  virtual void send_with_secrets(net::HttpResponse headers, const net::SharedBytes& body,
                                 const std::shared_ptr<const HiddenSecrets>& hidden);
  // Hands the read to a server. `wait` is what remains of a blocking query's time. The default fails.
  virtual void forward(const Route& route, const Target& target, Duration wait);
  // Fails a read that can succeed if it is repeated. An agent that forwarded it does so automatically.
  virtual void interrupt(const Error& why);

  [[nodiscard]] const std::string& client() const { return client_; }  // for quotas

 private:
  std::string client_;
};

// Sends a large body in slices, as fast as the client reads it, and a small one immediately.
void send_body(net::Loop& loop, Transfers& transfers, std::unique_ptr<net::HttpExchange> exchange,
               net::HttpResponse headers, net::SharedBytes body);

}  // namespace mesh::agent
