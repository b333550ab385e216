#include "agent/http_api/responder.h"

#include "agent/http_api/call.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kBodySliceBytes = std::size_t{128} << 10;

class BodyTransfer final : public Transfer {
 public:
  BodyTransfer(net::Loop& loop, Transfers& owner, std::unique_ptr<net::HttpExchange> exchange,
               net::SharedBytes body)
      : owner_(owner),
        exchange_(std::move(exchange)),
        body_(std::move(body)),
        next_(loop, [this] { write(); }) {
    exchange_->set_on_writable([this] { next_.start_after({}); });
    exchange_->set_on_closed([this] { next_.start_after({}); });
    next_.start_after({});
  }

 private:
  void write() {
    const ByteView slice = ByteView(*body_).substr(sent_, kBodySliceBytes);
    sent_ += slice.size();
    const bool has_room = exchange_->write(slice);
    if (sent_ == body_->size() || !exchange_->connected()) {
      exchange_->end();
      next_.stop();
      owner_.remove(*this);
    } else if (has_room) {
      next_.start_after({});
    }
  }

  Transfers& owner_;
  std::unique_ptr<net::HttpExchange> exchange_;
  net::SharedBytes body_;
  std::size_t sent_ = 0;
  net::Timer next_;
};

}  // namespace

void Responder::send(net::HttpResponse headers, const net::SharedBytes& body) {
  headers.body = *body;
  reply(std::move(headers));
}

void Responder::send_with_secrets(net::HttpResponse headers, const net::SharedBytes& body,
                                  const std::shared_ptr<const HiddenSecrets>& /*hidden*/) {
  send(std::move(headers), body);
}

void Responder::forward(const Route& /*route*/, const Target& /*target*/, Duration /*wait*/) {
  reply(
      error_response(error(Code::Unavailable, "this read needs the complete catalog; send it to a server")));
}

void Responder::interrupt(const Error& why) { reply(error_response(why)); }

void send_body(net::Loop& loop, Transfers& transfers, std::unique_ptr<net::HttpExchange> exchange,
               net::HttpResponse headers, net::SharedBytes body) {
  if (body->size() <= kUnstreamedBytesMax) {
    headers.body = *body;
    return exchange->reply(std::move(headers));
  }
  if (exchange->refuse_if_full(kUnstreamedBytesMax)) return;
  headers.headers.set("Content-Length", std::to_string(body->size()));
  exchange->start(std::move(headers));
  transfers.add(std::make_unique<BodyTransfer>(loop, transfers, std::move(exchange), std::move(body)));
}

}  // namespace mesh::agent
