#include "net/http/forward_proxy.h"

#include <algorithm>

#include "base/monitor.h"
#include "net/ip_network.h"
#include "net/url.h"

namespace mesh::net {
namespace {

Monitor<std::shared_ptr<const ForwardProxy>>& process_forward_proxy() {
  static Monitor<std::shared_ptr<const ForwardProxy>> proxy;
  return proxy;
}

bool is_host_in_domain(std::string_view host, std::string_view domain) {
  if (host.ends_with('.')) host.remove_suffix(1);
  if (domain.starts_with('.')) domain.remove_prefix(1);
  if (host.size() < domain.size()) return false;
  const std::size_t start = host.size() - domain.size();
  return (start == 0 || host[start - 1] == '.') && equals_ignore_case(host.substr(start), domain);
}

}  // namespace

Result<ForwardProxy> ForwardProxy::parse(std::string url) {
  std::string credentials = take_basic_credentials(url);
  const auto parsed = HttpUrl::parse(url);
  if (!parsed.ok() || parsed->target != "/")
    return error(Code::Invalid, "the proxy URL is not http://[USER:PASSWORD@]HOST:PORT");
  return ForwardProxy{{parsed->host, parsed->port}, std::move(credentials)};
}

bool ForwardProxy::serves(std::string_view host) const {
  const auto ip = IpAddress::parse(host);
  if (ip.ok() ? ip->is_loopback() || ip->is_any() : is_host_in_domain(host, "localhost")) return false;
  return std::ranges::none_of(no_proxy, [&](const std::string& entry) {
    if (!ip.ok()) return is_host_in_domain(host, entry);
    const auto network = IpNetwork::parse(entry);
    return network.ok() && network->holds(*ip);
  });
}

void set_configured_proxy(std::shared_ptr<const ForwardProxy> proxy) {
  process_forward_proxy().change([&proxy](auto& current) { current = std::move(proxy); });
}

std::shared_ptr<const ForwardProxy> configured_proxy() {
  return process_forward_proxy().read([](const auto& current) { return current; });
}

ProxyTunnel::ProxyTunnel(std::unique_ptr<Stream> stream, const ForwardProxy& proxy, const HostPort& to,
                         MonoTime deadline, StreamConnect::OnDone on_done)
    : stream_(std::move(stream)),
      authority_(HttpUrl{to.host, to.port}.authority()),
      on_done_(std::move(on_done)),
      timer_(stream_->loop(), [this] { on_failed(error(Code::Timeout, "timed out")); }) {
  std::string head = fmt::format("CONNECT {0} HTTP/1.1\r\nHost: {0}\r\n", authority_);
  if (!proxy.authorization.empty()) head += fmt::format("Proxy-Authorization: {}\r\n", proxy.authorization);
  timer_.start_at(deadline);
  stream_->set_observer(this);
  stream_->write_owned(head + "\r\n");
  stream_->resume_reading();
}

void ProxyTunnel::on_data(ByteView data) {
  const Http1Parser::Step step = parser_.advance(data).step;
  if (step == Http1Parser::Step::NeedMore) return;
  if (step != Http1Parser::Step::Head)
    return on_failed(error(Code::Unavailable, "its response is not valid HTTP/1.1"));
  if (const int status = parser_.take_head().status; status / 100 != 2)
    return on_failed(error(Code::Unavailable, "it returned {} {}", status, reason_phrase(status)));
  timer_.stop();
  stream_->pause_reading();
  stream_->set_observer(nullptr);
  std::exchange(on_done_, nullptr)(std::move(stream_));
}

void ProxyTunnel::on_failed(const Error& why) {
  Error failure = Error(why).context("the forward proxy {} did not connect to {}",
                                     stream_->remote().to_string(), authority_);
  timer_.stop();
  stream_.reset();
  std::exchange(on_done_, nullptr)(std::move(failure));
}

}  // namespace mesh::net
