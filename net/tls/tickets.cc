#include "net/tls/tickets.h"

namespace mesh::net {

MESH_MESSAGE_TABLE(TlsTicket, MESH_TLS_TICKET_FIELDS)

namespace {

void swap_ticket_peer(TlsTicket& ticket, CertificateInfo& peer) {
  // Stops compiling when CertificateInfo gains a member. `authority` is false for every mesh peer.
  auto& [uris, dns_names, serial, not_before, not_after, key_hash, subject, issuer, authority] = peer;
  std::swap(ticket.uris, uris);
  std::swap(ticket.dns_names, dns_names);
  std::swap(ticket.serial, serial);
  std::swap(ticket.peer_not_before, not_before);
  std::swap(ticket.peer_not_after, not_after);
  std::swap(ticket.key_hash, key_hash);
  std::swap(ticket.subject, subject);
  std::swap(ticket.issuer, issuer);
}

}  // namespace

void set_ticket_peer(TlsTicket& ticket, CertificateInfo peer) { swap_ticket_peer(ticket, peer); }

CertificateInfo take_ticket_peer(TlsTicket& ticket) {
  CertificateInfo peer;
  swap_ticket_peer(ticket, peer);
  return peer;
}

const Aead& TlsTickets::key_at(State& state, WallTime now) {
  const bool good = state.key && now >= state.key_since && now < state.key_since + kTicketKeyTime;
  if (good) return *state.key;
  Bytes key = random_bytes(16);
  state.key.emplace(std::move(Aead::make(key)).value());
  wipe(key);
  state.key_since = now;
  state.kept.clear();
  return *state.key;
}

// Nonce, encrypted bytes, tag.
Bytes TlsTickets::seal(const TlsTicket& ticket, WallTime now) {
  Bytes plain = encode(ticket);
  const Bytes nonce = random_bytes(Aead::kNonceBytes);
  const Bytes sealed = state_.change([&](State& state) { return key_at(state, now).seal({nonce, {}}, plain); });
  wipe(plain);
  return nonce + sealed;
}

std::optional<TlsTicket> TlsTickets::open(ByteView sealed, WallTime now) {
  if (sealed.size() < Aead::kNonceBytes) return std::nullopt;
  const Aead::Context context{sealed.substr(0, Aead::kNonceBytes), {}};
  sealed.remove_prefix(Aead::kNonceBytes);
  Result<Bytes> plain = state_.change([&](State& state) { return key_at(state, now).open(context, sealed); });
  if (!plain.ok()) return std::nullopt;
  Result<TlsTicket> ticket = decode<TlsTicket>(*plain);
  wipe(*plain);
  return ticket.ok() ? std::optional(std::move(*ticket)) : std::nullopt;
}

void TlsTickets::keep(const std::string& server, Bytes sealed) {
  state_.change([&](State& state) {
    if (state.kept.size() >= kKeptSessionsMax && !state.kept.contains(server)) state.kept.erase(state.kept.begin());
    state.kept[server] = std::move(sealed);
  });
}

void TlsTickets::forget(const std::string& server) {
  state_.change([&](State& state) { state.kept.erase(server); });
}

Bytes TlsTickets::kept(const std::string& server) const {
  return state_.read([&](const State& state) {
    const auto found = state.kept.find(server);
    return found == state.kept.end() ? Bytes() : found->second;
  });
}

}  // namespace mesh::net
