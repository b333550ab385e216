// Peering tokens and the messages of a peer's servers. The first byte selects what the rest is:
//   t  a token's text     T  a token's body     e  a joining site     w  a watch request and probe
//   1-4  a node, instance, check or configuration entry     u  updates, each after a two-byte length
// The state machine must accept whatever the importer proposes, and local rows must not change.
#include "model/peering/token.h"
#include "server/peering/exporter.h"
#include "server/peering/importer.h"
#include "server/peering/public_rows.h"
#include "server/peering/site.h"
#include "tests/sim/peering/test_site.h"

using namespace mesh;

namespace {

struct Sites {
  Sites() {
    model::PeeringSettings settings;
    settings.mode = model::PeerMode::Sibling;
    settings.rows_max = 24;
    remote.join(local, local.invite(remote, settings));
    secret = local.invite(invited);
    local.must_apply(make_command(sim::site_services(0, 0, 2)));
  }

  sim::TestSite local{0};
  sim::TestSite remote{1};
  sim::TestSite invited{2};
  Bytes secret;
};

const Sites& sites() {
  static const Sites instance;
  return instance;
}

void fuzz_token(std::string_view text) {
  const auto token = model::parse_peering_token(text);
  if (token.ok()) CHECK(model::parse_peering_token(format_peering_token(*token)).value() == *token);
}

void fuzz_establish(ByteView input) {
  sim::TestSite local = sites().local;
  const model::Peering peering = local.peering(sites().invited);
  (void)server::establish_command(local.catalog(), peering, input);
  auto site = decode<model::PeerSite>(input, model::kPeerDecodeLimits);
  if (!site.ok()) return;
  if (site->roots.empty()) site->roots = server::local_site(sites().invited.catalog(), {}).roots;
  const auto body = server::establish_command(local.catalog(), peering,
                                              encode(model::PeerEstablishRequest{sites().secret, *site}));
  if (body.ok() && local.apply(make_command(*body)).ok())
    CHECK(local.catalog().peering_of_cluster(site->cluster_id)->name == peering.name);
}

void fuzz_watch(ByteView input) {
  const auto request = decode<model::PeerWatchRequest>(input, model::kPeerDecodeLimits);
  const auto probe = decode<model::PeerProbe>(input, model::kPeerDecodeLimits);
  if (!request.ok() || !probe.ok()) return;
  server::Projection projection;
  projection.update(sites().local.catalog(), sites().local.peering(sites().remote));
  server::Exporter exporter(*request);
  exporter.confirm(probe->id);
  while (const auto update = exporter.next(projection)) CHECK(update->rows.size() <= request->rows_max);
}

void fuzz_updates(const std::vector<Bytes>& updates) {
  sim::TestSite local = sites().local;
  const sim::TestSite& remote = sites().remote;
  MonoTime now{};
  server::Importer importer(local.peering(remote), now);
  for (const Bytes& update : updates) {
    now += server::kPeerRejectedRetry;
    if (importer.wants_stream(now)) (void)importer.open(local.peering(remote), now);
    (void)importer.next_probe(now);
    (void)importer.receive(update, now);
    while (const auto command =
               importer.next_command(local.catalog(), local.peering(remote), now, sim::kSiteEpoch)) {
      const Status applied = local.apply(*command);
      CHECK(applied.ok() || !command->peer_import(), "{}", applied.error().message);
      importer.finished(applied, now);
    }
  }
  CHECK(server::SiteRows::hash_of(local.catalog()) == server::SiteRows::hash_of(sites().local.catalog()));
  CHECK(local.catalog().peering_of_cluster(remote.catalog().cluster()->id) != nullptr);
}

// Supplies the key, which mutation would rarely keep consistent with the value.
template <class T>
void fuzz_row(ByteView input) {
  const auto value = decode<T>(input, model::kPeerDecodeLimits);
  if (!value.ok()) return;
  model::PeerUpdate update;
  update.probe = 1;
  update.rows = {server::public_row(sim::site_services(0, 0, 0).node), server::public_row(*value)};
  update.rows.back().value = input;
  fuzz_updates({encode(update)});
}

std::vector<Bytes> split_updates(ByteView input) {
  std::vector<Bytes> updates;
  while (input.size() >= 2) {
    const std::size_t size =
        std::size_t{static_cast<std::uint8_t>(input[0])} << 8 | static_cast<std::uint8_t>(input[1]);
    input.remove_prefix(2 + updates.emplace_back(input.substr(2, size)).size());
  }
  return updates;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  switch (data[0]) {
    case 't':
      fuzz_token(input);
      break;
    case 'T':
      if (const auto token = decode<model::PeeringToken>(input); token.ok())
        fuzz_token(format_peering_token(*token));
      break;
    case 'e':
      fuzz_establish(input);
      break;
    case 'w':
      fuzz_watch(input);
      break;
    case '1':
      fuzz_row<model::Node>(input);
      break;
    case '2':
      fuzz_row<model::ServiceInstance>(input);
      break;
    case '3':
      fuzz_row<model::Check>(input);
      break;
    case '4':
      fuzz_row<model::ConfigEntry>(input);
      break;
    default:
      fuzz_updates(split_updates(input));
  }
  return 0;
}
