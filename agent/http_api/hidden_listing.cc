#include "agent/http_api/hidden_listing.h"

#include <utility>

#include "net/loop/timer.h"

namespace mesh::agent {
namespace {

model::KvReadResponse hidden_listing_result() { return {.index = kHiddenListingIndex, .known_leader = true}; }

class HeldListing final : public Transfer {
 public:
  HeldListing(std::unique_ptr<Call> call, MonoTime until, FairQuota::Slot slot, ThenStored then)
      : owner_(call->parts().hidden_listings),
        call_(std::move(call)),
        slot_(std::move(slot)),
        then_(std::move(then)),
        timer_(call_->parts().loop, [this] { respond(); }) {
    call_->set_on_closed([this] { finish(); });
    timer_.start_at(until);
  }

 private:
  void respond() {
    then_(std::move(call_), hidden_listing_result());
    finish();
  }

  void finish() {
    timer_.stop();
    owner_.remove(*this);
  }

  Transfers& owner_;
  std::unique_ptr<Call> call_;
  FairQuota::Slot slot_;
  ThenStored then_;
  net::Timer timer_;
};

}  // namespace

bool is_listing(const model::KvReadRequest& request) {
  if (request.subject == model::KvSubject::Keys) return request.recurse || request.keys_only;
  return request.subject != model::KvSubject::Txn;
}

void respond_with_hidden_listing(std::unique_ptr<Call> call, MonoTime until, FairQuota::Slot slot,
                                 ThenStored then) {
  ApiParts& parts = call->parts();
  if (until <= parts.loop.now()) {
    then(std::move(call), hidden_listing_result());
    return;
  }
  parts.hidden_listings.add(
      std::make_unique<HeldListing>(std::move(call), until, std::move(slot), std::move(then)));
}

}  // namespace mesh::agent
