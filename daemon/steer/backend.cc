#include "daemon/steer/backend.h"

#include <sys/stat.h>

#include <fmt/core.h>

#include "base/telemetry/log.h"
#include "base/version.h"
#include "daemon/steer/bpf/capture_programs.h"
#include "daemon/steer/bpf/client_hooks.h"
#include "daemon/steer/client_route.h"
#include "daemon/steer/loopback_address.h"
#include "daemon/steer/nft/nft_egress.h"
#include "daemon/steer/nft/nft_exposure.h"
#include "net/address.h"
#include "net/host/original_destination.h"

namespace mesh::steer {

namespace {

Answer answer_with(const Trouble& trouble) {
  Answer answer;
  answer.version = std::string(version());
  answer.fault = trouble.fault;
  answer.message = trouble.message;
  answer.hint = trouble.hint;
  return answer;
}

Answer steered_by(const SkLookup& program) {
  Answer answer = answer_with({Fault::None, fmt::format("pinned under {}", program.folder()), ""});
  answer.mode = Mode::SkLookup;
  return answer;
}

void tell_what(Answer& answer, const Sockets& sockets) {
  answer.listeners = static_cast<std::uint32_t>(sockets.listeners.size());
  answer.dns_udp = sockets.dns_udp.has_value();
  answer.dns_tcp = sockets.dns_tcp.has_value();
}

// A redirect goes to 127.0.0.1, so the socket must be there.
Result<std::uint16_t> redirect_port(const CheckedSocket& socket, std::uint32_t& owner) {
  struct stat status {};
  if (::fstat(socket.fd.get(), &status) != 0) return io_error("fstat", errno);
  owner = status.st_uid;
  if (socket.bound.ip.is_any() || socket.bound.ip == net::IpAddress::loopback()) return socket.bound.port;
  return error(Code::Invalid, "{} is not on 127.0.0.1, the target of the nftables redirect", socket.bound.to_string());
}

Result<RedirectPorts> redirect_ports(const Sockets& sockets) {
  RedirectPorts ports{.ipv6 = sockets.ipv6_port};
  for (const CheckedSocket& listener : sockets.listeners) {
    MESH_TRY(port, redirect_port(listener, ports.owner));
    MESH_TRY_STATUS(net::keep_syn_packets(listener.fd.get()));
    ports.listeners.push_back(port);
  }
  if (sockets.dns_udp) {
    MESH_TRY(port, redirect_port(*sockets.dns_udp, ports.owner));
    ports.dns_udp = port;
  }
  if (sockets.dns_tcp) {
    MESH_TRY(port, redirect_port(*sockets.dns_tcp, ports.owner));
    ports.dns_tcp = port;
  }
  return ports;
}

// Both reasons in one answer: why not sk_lookup, and why nftables did not do instead.
Answer neither(const Trouble& why, const Error& nft) {
  Answer answer = answer_with(why);
  answer.message += fmt::format("; nftables fallback: {}", nft.message);
  if (answer.hint.empty() && nft.code == Code::NotFound) answer.hint = "install nftables for the fallback";
  return answer;
}

}  // namespace

Answer Backend::start() {
  if (choice_ == Choice::Nftables) return redirect({}, {Fault::None, "selected by --mode", ""});
  const Trouble why = sk_lookup_.attach();
  if (why.any()) return choice_ == Choice::Auto ? redirect({}, why) : answer_with(why);
  // Capture redirects before any agent comes, and these programs keep its packets on the host. A handover reports their failure.
  if (records_senders_ && !cgroup_root_.empty() && !SenderHooks::are_pinned(sk_lookup_.folder()))
    (void)SenderHooks::attach(sk_lookup_.folder(), cgroup_root_);
  Answer answer = steered_by(sk_lookup_);
  if (const auto now = sk_lookup_.status(); now.ok()) {
    answer.listeners = now->listeners;
    answer.dns_udp = now->dns_udp;
    answer.dns_tcp = now->dns_tcp;
  }
  return answer;
}

Backend::Outcome Backend::hand_over(const HandOver& message, std::vector<UniqueFd> descriptors) {
  Outcome outcome;
  const auto sockets = check_sockets(message, std::move(descriptors));
  if (!sockets.ok()) {
    outcome.answer = answer_with({Fault::BadSocket, sockets.error().message, ""});
    return outcome;
  }
  outcome.answer = steer(*sockets);
  if (outcome.answer.mode == Mode::SkLookup && sockets->dns_udp) add_dns_answers(outcome);
  add_senders(message.senders, outcome);
  if (message.client_routes && !message.client_addresses)
    if (const Status routed = route_clients(); !routed.ok()) LOG_WARN("people cannot reach this host's services", {"cause", routed.error()});
  if (!message.client_addresses) return outcome;
  auto table = open_client_table();
  outcome.answer.client_table = table.ok();
  if (table.ok()) outcome.client_table = std::move(*table);
  else outcome.answer.client_failure = table.error().message;
  // Without the hooks, replies to a flow that the agent dialed at 127.0.0.1 must come from there.
  node_address_ = table.ok() ? message.node_address : std::string();
  restore_client_routes();
  return outcome;
}

// Without the sink, datagrams are refused, as they must be for an agent that would not read them.
void Backend::add_senders(bool requested, Outcome& outcome) {
  const Status attached = requested ? attach_senders(outcome.answer.mode) : Status();
  outcome.answer.senders = requested && attached.ok();
  if (!attached.ok()) outcome.answer.senders_failure = attached.error().message;
  if (!outcome.answer.senders) return senders_.reset();
  for (std::uint8_t n = 0; n < kSenderDescriptors; ++n) outcome.senders.push_back(senders_->descriptor(static_cast<SenderDescriptor>(n)));
}

Status Backend::attach_senders(Mode mode) {
  if (mode != Mode::SkLookup) return error(Code::Unsupported, "meshd-steer does not use BPF");
  if (cgroup_root_.empty()) return error(Code::Unsupported, "cgroup v2 is not mounted");
  if (!records_senders_) return error(Code::Unsupported, "meshd-steer runs with --bpf-dir, but without --cgroup-dir");
  if (senders_ && senders_->attached()) return {};
  senders_.reset();
  MESH_TRY(hooks, SenderHooks::attach(sk_lookup_.folder(), cgroup_root_));
  if (const Trouble failed = sk_lookup_.put_udp_sink(hooks.descriptor(kUdpSink)); failed.any()) return Error(Code::Io, failed.message);
  senders_ = std::move(hooks);
  return {};
}

UdpDrops Backend::udp_drops() const {
  UdpDrops drops = SenderHooks::drops(sk_lookup_.folder());
  if (!senders_) drops.foreign = 0;  // without a sink, the program takes this namespace for another
  drops.refused = redirected_ ? nft_refused_datagrams() : sk_lookup_.refused_datagrams();
  if (redirected_) drops.misdirected += nft_misdirected_packets();
  return drops;
}

Status Backend::route_clients() {
  routes_clients_ = true;
  MESH_TRY_STATUS(add_client_routes());
  if (const Trouble failed = sk_lookup_.admit_placeholders(); failed.any()) return Error(Code::Io, failed.message);
  return {};
}

// The routes come first: with them alone, applications are reachable and see a placeholder.
Result<UniqueFd> Backend::open_client_table() {
  MESH_TRY_STATUS(route_clients());
  if (choice_ == Choice::Nftables) return error(Code::Unsupported, "meshd-steer runs with --mode nftables");
  MESH_TRY(hooks, attach_client_hooks({sk_lookup_.folder(), cgroup_root_}));
  return std::move(hooks.table);
}

void Backend::restore_client_routes() const {
  if (!routes_clients_) return;
  route_replies_from(node_address_);
  if (const Status added = add_client_routes(); !added.ok())
    LOG_WARN("services with preserve_client_ip are unreachable, and people reach none", {"cause", added.error()});
}

Answer Backend::steer(const Sockets& sockets) {
  if (choice_ == Choice::Nftables) return redirect(sockets, {Fault::None, "selected by --mode", ""});
  const Trouble why = sk_lookup_.put(sockets);
  if (why.any()) return choice_ == Choice::Auto ? redirect(sockets, why) : answer_with(why);
  Answer answer = steered_by(sk_lookup_);
  tell_what(answer, sockets);
  redirected_.reset();
  // A redirect left by a helper that could not do better would send connections past the program.
  if (nft_present())
    if (const Status gone = nft_remove(); !gone.ok()) LOG_WARN("cannot remove the old nftables redirect", {"error", gone.error()});
  return answer;
}

Answer Backend::redirect(const Sockets& sockets, const Trouble& why) {
  const auto ports = redirect_ports(sockets);
  if (!ports.ok()) return answer_with({Fault::BadSocket, ports.error().message, "bind listeners to 127.0.0.1"});
  if (const Status applied = nft_apply(*ports); !applied.ok()) return neither(why, applied.error());
  redirected_ = *ports;
  Answer answer = answer_with(why);
  answer.mode = Mode::Nftables;
  tell_what(answer, sockets);
  return answer;
}

bool Backend::restore_nftables() {
  if (!redirected_ || nft_present()) return false;
  const Status applied = nft_apply(*redirected_);
  if (applied.ok()) LOG_WARN("restored the nftables rules, which another program had deleted");
  else LOG_ERROR("cannot restore the nftables rules", {"cause", applied.error()});
  return applied.ok();
}

void Backend::add_dns_answers(Outcome& outcome) const {
  auto raw = open_dns_answers();
  outcome.answer.dns_answers = raw.ok();
  if (raw.ok()) {
    outcome.dns_answers = std::move(*raw);
    return;
  }
  outcome.answer.message += fmt::format("; DNS over UDP on 127.128.0.53 is unavailable: {}", raw.error().message);
  outcome.answer.hint = "give meshd-steer CAP_NET_RAW, or configure the resolver to use TCP or port 8600";
}

Status remove_all(const std::string& bpf_folder) {
  // First: what is captured must not be led to where nobody steers.
  MESH_TRY_STATUS(CapturePrograms(bpf_folder).remove());
  MESH_TRY_STATUS(remove_client_hooks(bpf_folder));
  MESH_TRY_STATUS(SenderHooks::remove(bpf_folder));
  const Status steered = SkLookup(bpf_folder).remove();
  const Status redirected = nft_present() ? nft_remove() : Status();
  MESH_TRY_STATUS(nft_delete_table(kNftExposureTable));
  MESH_TRY_STATUS(nft_delete_table(kNftEgressTable));
  MESH_TRY_STATUS(remove_loopback_address());
  MESH_TRY_STATUS(remove_client_routes());
  return steered.ok() ? redirected : steered;
}

}  // namespace mesh::steer
