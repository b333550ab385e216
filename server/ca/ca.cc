#include "server/ca/ca.h"

#include <chrono>
#include <initializer_list>
#include <utility>

#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "net/tls/identity.h"
#include "server/ca/root.h"

namespace mesh::server {

// What the worker's thread holds: the signer of the root that signed last.
class Ca::Workshop {
 public:
  explicit Workshop(std::optional<CaKey> key) : key_(std::move(key)) {}

  Result<std::string> sign(const Order& order) {
    MESH_TRY_STATUS(open(order.root, order.sealed_key));
    MESH_TRY(leaf, signer_->sign_leaf(leaf_spec(order.plan, order.request)).context("while signing a certificate"));
    return leaf + order.above;
  }

  Result<model::RootReplaceCommand> make_root(const Replacement& wanted) {
    MESH_TRY_STATUS(open(wanted.root, wanted.sealed_key));
    MESH_TRY(made, next_root(wanted));
    model::RootReplaceCommand out;
    out.sealed_key = key_->seal(made.row.id, made.key_pem);
    net::wipe(made.key_pem);
    // An expired root signs too, because hosts that were off know no other.
    MESH_TRY(crossed, signer_->cross_sign(made.row.certificate).context("while cross-signing the new root with the current root"));
    MESH_TRY(earlier, lineage(crossed, wanted.root, wall_now()));
    made.row.earlier = std::move(earlier);
    signer_.reset();  // wipes the key, which is not needed any more
    out.root = std::move(made.row);
    out.replaces = wanted.root.id;
    return out;
  }

  Result<std::string> rehearse(const Replacement& wanted) {
    MESH_TRY(made, make_root(wanted));
    const std::string key = net::make_key_pem();
    MESH_TRY(csr, net::make_csr(key));
    MESH_TRY(request, net::read_csr(csr));
    Order order{made.root, made.sealed_key, std::move(request), {}, made.root.earlier};
    order.plan.serial = Bytes(1, '\x01');
    order.plan.row.uri = "spiffe://" + wanted.trust_domain + "/drill";
    order.plan.row.not_before = made.root.not_before;
    order.plan.row.not_after = std::chrono::floor<seconds>(wall_now() + kBackdated);
    MESH_TRY(chain, sign(order));
    signer_.reset();
    for (const model::CaRoot* root : std::initializer_list<const model::CaRoot*>{&wanted.root, &made.root}) {
      MESH_TRY(trust, net::TrustBundle::from_pem({root->certificate}));
      MESH_TRY(leaf, trust->verify(chain, wall_now()).context("while verifying a certificate from the new root against {}", root == &made.root ? "itself" : "the current root"));
    }
    return made.root.id;
  }

  Result<Request> make_request() const {
    Bytes key = net::make_key_pem();
    MESH_TRY(csr, net::make_authority_csr(key, "meshd authority"));
    Request request{std::move(csr), key_->seal_for_request(key)};
    net::wipe(key);
    return request;
  }

 private:
  Result<NewRoot> next_root(const Replacement& wanted) const {
    if (!wanted.given) return server::make_root(wanted.root.trust_domain, wanted.trust_domain, wall_now(), &wanted.root);
    MESH_TRY(key, key_->open_if_sealed(wanted.given->key_pem));
    net::Signer::Root given{wanted.given->certificate_pem, std::move(key)};
    Result<NewRoot> root = adopt_root(given, wanted.root, wanted.trust_domain, wall_now());
    net::wipe(given.key_pem);
    return root;
  }

  Status open(const model::CaRoot& root, const model::SealedKey& sealed_key) {
    if (signer_ && root_id_ == root.id) return {};
    if (!key_) return error(Code::Precondition, "this server has no ca.key");
    MESH_TRY(pem, key_->open(sealed_key).context("while decrypting the key of root {}", root.id));
    Result<net::Signer> signer = net::Signer::from_pem(root.certificate, pem);
    net::wipe(pem);
    if (!signer.ok()) return std::move(signer).error().context("while reading root {}", root.id);
    signer_.emplace(std::move(signer).value());
    root_id_ = root.id;
    return {};
  }

  std::optional<CaKey> key_;
  std::optional<net::Signer> signer_;
  std::string root_id_;
};

Ca::Ca(net::LoopRef loop, std::optional<CaKey> key)
    : key_(std::move(key)),
      workshop_(std::make_unique<Workshop>(key_)),
      queue_(std::move(loop), net::WorkerPool::cpu(), {.what = "CA requests", .capacity = kCaJobsMax, .window = 8}) {}

Ca::~Ca() = default;

template <class T, class Job>
void Ca::submit(const char* client, Job job, Done<T> done) {
  auto ticket = queue_.reserve(client);
  if (!ticket.ok()) return done(std::move(ticket).error());
  queue_.submit(std::move(*ticket), std::move(job), std::move(done));
}

void Ca::read_csr(Bytes der, Done<net::CsrInfo> done) {
  submit("members", [der = std::move(der)] { return net::read_csr(der); }, std::move(done));
}

void Ca::sign(Order order, Done<std::string> done) {
  submit("members", [this, order = std::move(order)] { return workshop_->sign(order); }, std::move(done));
}

void Ca::rehearse(Replacement wanted, Done<std::string> done) {
  submit("operators", [this, wanted = std::move(wanted)] { return workshop_->rehearse(wanted); }, std::move(done));
}

void Ca::make_request(Done<Request> done) {
  submit("operators", [this] { return workshop_->make_request(); }, std::move(done));
}

void Ca::make_root(Replacement wanted, Done<model::RootReplaceCommand> done) {
  submit("operators", [this, wanted = std::move(wanted)] { return workshop_->make_root(wanted); }, std::move(done));
}

}  // namespace mesh::server
