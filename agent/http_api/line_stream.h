// An answer that goes on: what there is by now, every few moments, until it was the last, its time is over, or the
// client has gone. While the client does not read, nothing is asked for. API loop only.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "agent/http_api/call.h"
#include "agent/http_api/mesh/current_rights.h"
#include "agent/http_api/transfers.h"
#include "base/function.h"
#include "net/loop/timer.h"

namespace mesh::agent {

class LineStream final : public Transfer {
 public:
  using Permitted = std::function<bool(const model::Rights&)>;
  struct Options {
    std::string content_type;
    Duration every;             // between two looks; the first comes soon
    MonoTime ends_at = kNever;
    Permitted permitted{};      // the stream ends when it fails; default: agent:write on this node
  };
  // Appends what there is to tell; false: that was all.
  using Next = UniqueFunction<bool(const model::Rights& rights, std::string& out)>;

  // Ends the call: by this answer or, if kTransfersMax go on already, with Overloaded.
  static void start(std::unique_ptr<Call> call, Options options, Next next);

  LineStream(Call& call, Options options, Next next);
  ~LineStream() override { exchange_->end(); }

 private:
  void begin();
  void look();
  void over() { parts_.taps.remove(*this); }

  ApiParts& parts_;
  const CurrentRights rights_;
  std::unique_ptr<net::HttpExchange> exchange_;
  const Options options_;
  Next next_;
  bool full_ = false;
  net::Timer timer_;
};

}  // namespace mesh::agent
