#include "agent/doctor/findings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "agent/doctor/client_ip.h"
#include "agent/doctor/udp_senders.h"
#include "agent/doctor/clocks.h"
#include "agent/doctor/finding.h"
#include "agent/identity/join.h"
#include "base/text/time_text.h"
#include "model/rpc/protocol.h"
#include "net/host/resolv_conf.h"

namespace mesh::agent {
namespace {

using doctor::fault;
using doctor::Findings;
using doctor::ok;
using doctor::Place;
using doctor::rounded;
using doctor::warning;
using model::Finding;

constexpr std::string_view kResolvedStub = "127.0.0.53";
constexpr Duration kAuthorityEndsWarning = hours(30 * 24);
constexpr Duration kAuthorityEndsError = hours(7 * 24);  // from here on leaves are cut short

// --- one function for each check

Finding of_port(const PortFact& port) {
  const std::string_view protocol = port.protocol == net::PortProtocol::Tcp ? "tcp" : "udp";
  Place place{"ports", fmt::format("{} {} ({})", protocol, port.where.to_string(), port.key), {.service = port.service, .instance = port.instance}};
  if (port.ours && !port.failure.empty()) return fault(std::move(place), port.failure, "choose another direct_port or sidecar port");
  if (port.ours) return ok(std::move(place), "the agent is listening");
  if (port.owner.empty()) return fault(std::move(place), "the port is not open", "check that the address belongs to this host; the agent log has the error");
  return fault(std::move(place), fmt::format("in use by {}", port.owner),
               fmt::format("stop {}, or change {} in the configuration", port.owner, port.key));
}

Finding of_clock(Duration ahead) {
  Place place{"clock", "this host"};
  if (const std::string off = clock_warning(ahead); !off.empty())
    return warning(std::move(place), off.substr(0, off.find(';')), "run 'timedatectl set-ntp true' on this host, or on the servers if its time is correct; certificate validation depends on the clock");
  return ok(std::move(place), fmt::format("within {} ms of the servers", std::abs(duration_cast<milliseconds>(ahead).count())));
}

bool has_expired_node_certificate(const DoctorFacts& facts) {
  return std::ranges::any_of(facts.certificates, [&](const CertificateFact& held) {
    return held.service.empty() && held.not_after && *held.not_after <= facts.now;
  });
}

Finding of_servers(const ServersFact& servers, bool expired_server) {
  const std::string_view nowhere = servers.connected ? "in this process" : "none known";  // as `meshd dev` has it; before the first word of one
  Place place{"servers", servers.addresses.empty() ? std::string(nowhere) : fmt::format("{}", fmt::join(servers.addresses, ", "))};
  const std::string age = servers.age ? fmt::format("the catalog is {} old", rounded(*servers.age)) : "there is no catalog yet";
  if (expired_server && servers.leader.empty())
    return fault(std::move(place), fmt::format("there is no leader, and this server's certificate has expired; {}", age),
                 "run 'systemctl start meshd-server' on all servers, because a bare majority cannot renew expired certificates; "
                 "if a server is permanently lost, run 'meshctl cluster recover' on one of the others");
  if (servers.failure && servers.failure->code == Code::Denied)
    return fault(std::move(place), fmt::format("the servers reject this host: {}; {}", servers.failure->message, age),
                 "if 'meshctl cluster status' on a server shows a leader, stop meshd on this host, run 'meshctl leave --force' and join again");
  // The leader is forgotten well before then, unless a server still responds.
  if (servers.failure && !servers.leader.empty() && servers.age.value_or(Duration::max()) > kCatalogAgeWarning)
    return fault(std::move(place), fmt::format("a server is reachable, but does not send the catalog: {}; {}", servers.failure->message, age),
                 "run 'meshctl doctor' on that server, and check its log; if it is the only server and was reverted to an older copy, stop it and run 'meshctl cluster recover'");
  if (!servers.connected)
    return fault(std::move(place), fmt::format("no server is reachable ({}); {}", servers.link, age),
                 "run 'systemctl start meshd-server' on the servers, or open their RPC port to this host; meanwhile DNS and traffic work for the services that this agent has cached");
  if (servers.leader.empty())
    return fault(std::move(place), fmt::format("a server is reachable, but there is no leader; {}", age),
                 "a majority of the servers must be running and connected: run 'systemctl start meshd-server' on those that are down");
  if (!servers.age || *servers.age > kCatalogAgeWarning)
    return warning(std::move(place), age, "the servers are slow or overloaded; check their logs");
  return ok(std::move(place), fmt::format("connected; the leader is {}", servers.leader));
}

Finding of_keys(const KeysFact& keys) {
  Place place{"keys", "the key-value store"};
  const std::string size = fmt::format("{} of {} MiB", keys.bytes >> 20, keys.bytes_max >> 20);
  const std::string fix = "delete unused keys ('meshctl kv delete'), or raise limits.kv_mib in meshd.yaml on all servers and restart them";
  if (keys.bytes >= keys.bytes_max) return fault(std::move(place), size + ": new keys are rejected", fix);
  if (model::is_nearly_full(keys.bytes, keys.bytes_max)) return warning(std::move(place), size, fix);
  return ok(std::move(place), size);
}

Finding of_lost_address(const LostAddressFact& lost) {
  const std::string fix = lost.key.empty() ? "restore the network; the agent moves to a new address of the same IP version once it has a valid configuration, and a default route or a match for its address template"
                                           : fmt::format("update {} in meshd.yaml, or remove it to follow address changes; then restart the agent", lost.key);
  return fault({"address", lost.address}, "this host no longer has this address, so other hosts cannot reach it", fix);
}

Finding of_wrong_address(const WrongAddressFact& wrong) {
  return fault({"address", wrong.address},
               fmt::format("no other host has reached this address; this host reaches the servers from {}", wrong.source),
               fmt::format("set bind to {} in meshd.yaml, remove or correct advertise, and restart the agent", wrong.source));
}

void add_clone_findings(const CloneFact& clone, Findings& out) {
  if (!clone.overwriter.empty()) {
    out.push_back(fault({"clone", clone.overwriter}, "a host at this address is registering under this node's identity",
                        "on whichever host is the clone, run 'meshctl identity reset'"));
  }
  if (clone.copied_from.empty()) return;
  out.push_back(warning({"clone", "this host"},
                        fmt::format("its identity was created at {} on a machine with another MAC address or machine ID", clone.copied_from),
                        "if this machine replaces that one, run 'meshctl identity claim'; on a clone, use meshctl identity reset and join again"));
}

Finding of_pool(const PoolFact& pool, const std::string& name) {
  Place place{"gossip", "this node"};
  if (!pool.namesakes.empty())
    return fault(std::move(place), fmt::format("{} is also the name of a live host at {}", name, fmt::join(pool.namesakes, ", ")),
                 "node names must be unique: change `node` in meshd.yaml on one of the hosts and restart its agent");
  if (!pool.stranger.empty() && pool.stranger_ago < kStrangerTold)
    return warning(std::move(place), fmt::format("{}, which belongs to another mesh or datacenter, contacted this host {} ago", pool.stranger, rounded(pool.stranger_ago)),
                   "remove the wrong address from `join` in meshd.yaml, on this host or that one");
  return ok(std::move(place), fmt::format("{} other {} alive", pool.alive, pool.alive == 1 ? "member is" : "members are"));
}

Finding of_certificate(const CertificateFact& held, WallTime now, Duration clock_ahead) {
  Place place{"certificates", held.service.empty() ? std::string("this node") : fmt::format("service {}", held.service)};
  const std::string failed = held.failure.empty() ? std::string() : fmt::format("; the last renewal failed: {}", held.failure);
  if (!held.not_after)
    return warning(std::move(place), fmt::format("not issued yet{}", failed),
                   "check that a server is reachable and that the join token allows the service; it cannot use the mesh until then");
  const Duration left = *held.not_after - now;
  const std::string fix = "resolve the `servers` finding; renewal is retried automatically";
  if (left <= Duration{}) return fault(std::move(place), fmt::format("expired {} ago{}", rounded(-left), failed), fix);
  if (now < *held.not_before)
    return fault(std::move(place), fmt::format("not valid for another {}{}", rounded(*held.not_before - now), failed),
                 now - clock_ahead >= *held.not_before
                     ? "this host's clock is behind the servers'; run 'timedatectl set-ntp true' where the time is wrong"
                     : "it was issued while a server's clock was ahead, and is renewed automatically once that clock is correct");
  const bool late = left < (*held.not_after - *held.not_before) / 2;
  if (late || !held.failure.empty()) return warning(std::move(place), fmt::format("expires in {}{}", rounded(left), failed), fix);
  return ok(std::move(place), fmt::format("expires in {}", rounded(left)));
}

Finding of_authority(Duration left) {
  Place place{"certificates", "the mesh CA"};
  const std::string fix = "run 'meshctl ca rotate' (for an external CA, 'meshctl ca request' first); all certificates expire with the CA";
  if (left <= Duration{}) return fault(std::move(place), fmt::format("expired {} ago", rounded(-left)), fix);
  if (left < kAuthorityEndsError) return fault(std::move(place), fmt::format("expires in {}", rounded(left)), fix);
  const std::string what = fmt::format("expires in {} days", left / hours(24));
  return left < kAuthorityEndsWarning ? warning(std::move(place), what, fix) : ok(std::move(place), what);
}

Finding of_steering(const SteeringFact& steering) {
  Place place{"steering", steering.mode};
  if (!steering.settled) return warning(std::move(place), steering.reason, "retry in a moment");
  if (steering.best) return ok(std::move(place), steering.reason);
  return warning(std::move(place), steering.reason, steering.hint.empty() ? "run 'meshd-steer status' for details" : steering.hint);
}

// ADDRESS#PORT
std::string for_dnsmasq(std::string server) {
  if (const auto colon = server.rfind(':'); colon != server.npos) server[colon] = '#';
  std::erase_if(server, [](char c) { return c == '[' || c == ']'; });
  return server;
}

// systemd-resolved asks any port, a resolv.conf names port 53 only.
std::string resolver_fix(const DnsFact& dns, bool steered) {
  if (dns.server.empty()) return "this agent's DNS server is disabled; set ports.dns in meshd.yaml";
  const bool resolved = std::find(dns.resolvers.begin(), dns.resolvers.end(), kResolvedStub) != dns.resolvers.end();
  if (steered || resolved) return "'meshctl dns enable' makes this host's resolver query the agent";
  return fmt::format("fix steering, then run 'meshctl dns enable'; or forward the domain in your resolver (dnsmasq: `server=/{}/{}`)", dns.domain, for_dnsmasq(dns.server));
}

Finding of_dns(const DnsFact& dns, bool steered) {
  Place place{"dns", net::kResolvConf};
  const std::string asked = dns.resolvers.empty() ? std::string("127.0.0.1") : fmt::format("{}", fmt::join(dns.resolvers, ", "));
  if (!dns.failure.empty() && dns.denied && !dns.server.empty())
    return fault(std::move(place), fmt::format("{} does not resolve, because ACLs hide it from DNS queries", dns.name),
                 "set tokens.dns or tokens.default in meshd.yaml; if Consul saved this host's tokens, run 'meshctl services import DIRECTORY'");
  if (!dns.failure.empty())
    return fault(std::move(place), fmt::format("{} does not resolve through {}: {}", dns.name, asked, dns.failure), resolver_fix(dns, steered));
  if (std::find(dns.answers.begin(), dns.answers.end(), dns.expected) == dns.answers.end())
    return fault(std::move(place), fmt::format("{} resolves to {} through {}, but should be {}", dns.name, fmt::join(dns.answers, ", "), asked, dns.expected),
                 fmt::format("another DNS server answers for {}; {}", dns.domain, resolver_fix(dns, steered)));
  return ok(std::move(place), fmt::format("{} resolves through {}", dns.name, asked));
}

Finding of_data_dir(const DataDirFact& data) {
  Place place{"data", data.path};
  if (!data.failure.empty()) return fault(std::move(place), data.failure, "repair the disk or the mount; the agent stores its state there");
  if (!data.trouble.empty()) return fault(std::move(place), data.trouble, fmt::format("run 'chmod o-rwx {}'", shell_word(data.path)));
  return model::disk_space_finding(data.path, data.bytes_free, data.bytes_total, data.bytes_wanted);
}

Finding of_snapshots(const SnapshotsFact& kept, WallTime now) {
  Place place{"snapshots", kept.path};
  const std::string fix = "search the server log for `automatic snapshot failed`; 'meshctl snapshot save FILE' takes a snapshot now";
  if (!kept.failure.empty()) return warning(std::move(place), kept.failure, fix);
  const WallTime since = kept.newest.value_or(kept.server_since);
  const bool late = now - since > 2 * kept.interval;
  if (!kept.newest) return late ? warning(std::move(place), "there is no snapshot yet", fix) : ok(std::move(place), "the first snapshot is not due yet");
  const std::string age = fmt::format("the newest snapshot is {} old", rounded(now - *kept.newest));
  return late ? warning(std::move(place), age, fix) : ok(std::move(place), age);
}

Finding of_service(const ServiceFact& service) {
  Place place{"services", service.id, {.instance = service.id}};
  if (service.listens && service.job_on_loopback)
    return fault(std::move(place), fmt::format("a process listens on {}, but Nomad jobs receive no calls on the host's loopback", service.where.to_string()),
                 "if it is the job, make it listen on the node's address, or define its service in conf.d instead");
  if (service.listens && service.unverified)
    return warning(std::move(place), fmt::format("a process listens on {}, but receives no calls because it is not known to be this service", service.where.to_string()),
                   "if it is the application, set process.user or process.unit in the definition, or make it listen on 127.0.0.1");
  const std::string where = (service.udp ? "udp://" : "") + service.where.to_string();
  if (service.listens) return ok(std::move(place), fmt::format("listens on {}", where));
  return warning(std::move(place), fmt::format("registered, but no application listens on {}", where),
                 fmt::format("start the application, correct address and port in its definition, or run 'meshctl services deregister {}'",
                             shell_word(service.id)));
}

// Nobody is told of a port that only this host can dial.
Finding of_exposure(const ExposureFact& own) {
  Place place{"exposure", own.id};
  const std::string where = own.ports.empty() ? own.where.to_string() : own.ports;
  if (!own.unguarded.empty())
    return (own.exposure == model::Exposure::Mesh ? fault : warning)(
        std::move(place), fmt::format("exposure: {} may not be enforced on {}: {}", enum_text(own.exposure), where, own.unguarded),
        "run 'systemctl restart meshd-steer'; if BPF is unavailable, install nftables first");
  if (own.exposure == model::Exposure::Mesh && !own.bystanders.empty())
    return warning(std::move(place), fmt::format("exposure: mesh also closes {}, where another application listens", fmt::join(own.bystanders, ", ")),
                   "add 'exposure_scope: service' to the definition; if the address is this service's, add it to tagged_addresses");
  if (own.exposure == model::Exposure::Mesh) return ok(std::move(place), fmt::format("{} refuses other hosts", where));
  if (own.exposure == model::Exposure::Count)
    return ok(std::move(place), fmt::format("other hosts can connect to {} bypassing the mesh; 'meshd-steer status' counts them", where));
  const std::string remedy = own.protectable.empty() ? "define the service in conf.d, then run 'meshctl protect'"
                                                     : fmt::format("run 'meshctl protect {}'", shell_word(own.protectable));
  return ok(std::move(place), fmt::format("other hosts can connect to {} bypassing the mesh and its intentions; to block them, {}", where, remedy));
}

Finding of_egress(const EgressFact& policy) {
  Place place{"egress", policy.program};
  if (!policy.trouble.empty())
    return warning(std::move(place), fmt::format("the policy may not be enforced: {}", policy.trouble), "run 'systemctl start meshd-steer'; 'meshctl egress status' shows the policies in effect");
  const std::string_view list = policy.connections == 0 ? "" : "; 'meshctl egress status' lists the destinations";
  return ok(std::move(place), fmt::format("connections out of the mesh {}: {}{}", policy.refuses ? "refused" : "counted", policy.connections, list));
}

Finding of_traces(const TracesFact& traces) {
  Place place{"traces", traces.to};
  if (traces.trouble.empty()) return ok(std::move(place), "the collector accepts spans");
  return warning(std::move(place), fmt::format("cannot export spans: {}", traces.trouble), "start the collector, or point traces.to at its OTLP/HTTP endpoint");
}

Finding of_xds(const XdsFact& clients) {
  Place place{"xds", clients.service};
  if (clients.rejection.empty()) return ok(std::move(place), fmt::format("open streams of proxyless gRPC clients: {}", clients.streams));
  return warning(std::move(place), fmt::format("a gRPC client rejected its configuration: {}", clients.rejection),
                 "use the bootstrap file from 'meshctl workload files', or upgrade the client's gRPC library");
}

Finding of_token_keys(const TokenKeysFact& keys) {
  Place place{"tokens", keys.provider};
  const std::string fix = fmt::format("check {} in 'meshctl config show jwt-provider {}'", keys.oidc ? "Issuer, OIDC.DiscoveryURL and OIDC.TrustedCA" : "JSONWebKeySet", keys.provider);
  if (keys.oidc && !keys.has_keys) return fault(std::move(place), fmt::format("logins fail, and requests that need its tokens are denied: {}", keys.trouble), fix);
  if (keys.oidc) return warning(std::move(place), fmt::format("using cached keys, but logins may fail: {}", keys.trouble), fix);
  if (keys.has_keys) return warning(std::move(place), fmt::format("using cached keys: {}", keys.trouble), fix);
  return fault(std::move(place), fmt::format("requests that need its tokens are denied: {}", keys.trouble), fix);
}

}  // namespace

std::vector<Finding> findings_of(const DoctorFacts& facts) {
  Findings out;
  for (const PortFact& port : facts.ports) out.push_back(of_port(port));
  if (facts.lacks_forward_port)
    out.push_back(fault({"configuration", "ports.forward"}, "this host is enabled for people, but has no port for them",
                        fmt::format("set ports.forward and run 'meshctl restart', or run 'meshctl people disable {}'", facts.node)));
  if (facts.data_dir) out.push_back(of_data_dir(*facts.data_dir));
  if (facts.snapshots) out.push_back(of_snapshots(*facts.snapshots, facts.now));
  // Such a clock also makes the servers and the certificates look faulty.
  const std::optional<Finding> wrong_clock = doctor::clock_blocks_connection(facts);
  if (wrong_clock) out.push_back(*wrong_clock);
  else if (facts.clock_ahead) out.push_back(of_clock(*facts.clock_ahead));
  doctor::append(out, facts.reverted);
  if (facts.servers && !wrong_clock && doctor::first_error(facts.reverted) == nullptr)
    out.push_back(of_servers(*facts.servers, facts.servers->local && has_expired_node_certificate(facts)));
  if (facts.keys) out.push_back(of_keys(*facts.keys));
  if (facts.pool) out.push_back(of_pool(*facts.pool, facts.node));
  add_clone_findings(facts.clone, out);
  if (facts.lost_address) out.push_back(of_lost_address(*facts.lost_address));
  else if (facts.wrong_address) out.push_back(of_wrong_address(*facts.wrong_address));
  for (const std::string& failure : facts.discovery_errors)
    out.push_back(warning({"discovery", "join"}, failure, "correct the DNS record or the `join` entry; commands run as the daemon's user, in its sandbox"));
  for (const CertificateFact& held : facts.certificates)
    if (!wrong_clock) out.push_back(of_certificate(held, facts.now, facts.clock_ahead.value_or(Duration{})));
  if (facts.authority_ends) out.push_back(of_authority(*facts.authority_ends - facts.now));
  if (facts.steering) out.push_back(of_steering(*facts.steering));
  if (facts.dns) out.push_back(of_dns(*facts.dns, facts.steering && facts.steering->dns));
  for (const ServiceFact& service : facts.services) out.push_back(of_service(service));
  for (const ExposureFact& own : facts.exposures)
    if (own.listens || !own.unguarded.empty() || (own.exposure == model::Exposure::Mesh && !own.bystanders.empty())) out.push_back(of_exposure(own));
  doctor::append(out, doctor::client_ip_findings(facts.client_ip, facts.services));
  doctor::append(out, doctor::udp_sender_findings(facts.udp_senders));
  out.insert(out.end(), facts.contracts.begin(), facts.contracts.end());
  for (const EgressFact& policy : facts.egress) out.push_back(of_egress(policy));
  for (const XdsFact& clients : facts.xds) out.push_back(of_xds(clients));
  for (const TokenKeysFact& keys : facts.token_keys) out.push_back(of_token_keys(keys));
  out.insert(out.end(), facts.logins.begin(), facts.logins.end());
  out.insert(out.end(), facts.quotas.begin(), facts.quotas.end());
  out.insert(out.end(), facts.ingress.begin(), facts.ingress.end());
  out.insert(out.end(), facts.service_tls.begin(), facts.service_tls.end());
  if (facts.traces) out.push_back(of_traces(*facts.traces));
  out.insert(out.end(), facts.library_mode.begin(), facts.library_mode.end());
  return out;
}

}  // namespace mesh::agent
