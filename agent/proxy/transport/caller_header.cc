#include "agent/proxy/transport/caller_header.h"

#include "agent/proxy/transport/proxy_header.h"
#include "model/policy/principal.h"
#include "net/socket/client_address.h"

namespace mesh::proxy {

namespace {

constexpr char kProxied = 0x21;  // version 2, PROXY
constexpr char kTcp4 = 0x11, kTcp6 = 0x21, kUnspecified = 0x00;
constexpr std::size_t kNameBytesMax = 1024;

Bytes text_header(const net::Address& from, const net::Address& to) {
  return fmt::format("PROXY {} {} {} {} {}\r\n", to.ip.is_v6() ? "TCP6" : "TCP4", from.ip.to_string(), to.ip.to_string(), from.port, to.port);
}

void append_ip(Bytes& out, const net::IpAddress& ip) { out.append(reinterpret_cast<const char*>(ip.bytes().data()), ip.is_v6() ? 16 : 4); }

Bytes binary_header(char family, ByteView addresses, std::string_view caller) {
  caller = caller.substr(0, kNameBytesMax);
  Bytes out(kProxyV2Signature);
  out.push_back(kProxied);
  out.push_back(family);
  append_be16(out, addresses.size() + 3 + caller.size());
  out.append(addresses);
  out.push_back(static_cast<char>(kCallerNameTlv));
  append_be16(out, caller.size());
  out.append(caller);
  return out;
}

}  // namespace

Bytes caller_header(model::ProxyProtocol version, const net::Endpoint& from, const net::Endpoint& to, std::string_view caller) {
  const bool text = version == model::ProxyProtocol::V1;
  if (version == model::ProxyProtocol::None) return {};
  const bool is_person = model::is_person_source(caller);
  if (from.is_unix() && !is_person) return text ? Bytes("PROXY UNKNOWN\r\n") : binary_header(kUnspecified, {}, caller);
  net::Address source = from.is_unix() ? net::Address{} : from.address();
  if (is_person) source.ip = net::kUnknownClientV4;
  net::Address target = to.is_unix() ? net::Address{net::IpAddress::loopback(), 0} : to.address();
  // Both are of one family; the program knows where it listens.
  if (source.ip.is_v6() != target.ip.is_v6()) target.ip = source.ip.is_v6() ? *net::IpAddress::parse("::1") : net::IpAddress::loopback();
  if (text) return text_header(source, target);
  Bytes addresses;
  append_ip(addresses, source.ip);
  append_ip(addresses, target.ip);
  append_be16(addresses, source.port);
  append_be16(addresses, target.port);
  return binary_header(target.ip.is_v6() ? kTcp6 : kTcp4, addresses, caller);
}

}  // namespace mesh::proxy
