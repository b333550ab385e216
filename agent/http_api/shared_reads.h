// Reads of replicated data: freshness and blocking. A read passes up to three stages: a server tells from which index
// on an answer is fresh enough (not for stale reads); the view reaches that index; if the client gave an index, the
// object changes beyond it. The first two end by kReadTime with an error, the last by the client's wait with the
// answer as it is.
//
// Equal waiting queries (same path, parameters and token) form a group: a new view asks the handler once per group, and one
// rendered body goes to all of them; a group whose object did not change costs one index lookup and wakes nobody. Equal
// queries that do not wait get the body that was rendered for the first of them, until the next view.
//
// What comes in crowds (a change, a server's word, waits that end) is worked off in slices with a turn of the loop between them, so that DNS
// does not wait for it.
//
// With a partial catalog, a read may also wait kTopicLoadTimeout for a topic, or be forwarded to a server. Both can
// happen again while it blocks. Long lists are rendered by a RenderQueue.
//
// Belongs to the API loop. Limit: kWaitingReadsMax at a time; more are refused with Overloaded.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "agent/http_api/reading.h"
#include "agent/http_api/render_queue.h"
#include "agent/http_api/responder.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/target.h"
#include "agent/rpc/server_client.h"
#include "agent/view.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/rng.h"
#include "net/http1/message.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr std::size_t kWaitingReadsMax = 20000;
inline constexpr std::size_t kSliceStepsMax = 64;  // in a step each kind of work asks one group, or answers one read
inline constexpr Duration kSliceTimeMax = milliseconds(1);
inline constexpr std::size_t kKeptAnswersBytesMax = 1024 * 1024;  // further ones are rendered each time
inline constexpr Duration kRenderTimeout = seconds(60);

class SharedReads {
 public:
  using ReadId = std::uint64_t;
  // May drop whatever it holds, not the reads themselves.
  using Answer = UniqueFunction<void(net::HttpResponse)>;

  // Loop and client outlive it.
  SharedReads(net::Loop& loop, ServerClient& servers, Rng rng, MetricRegistry* metrics);
  SharedReads(const SharedReads&) = delete;
  SharedReads& operator=(const SharedReads&) = delete;

  // Answers now or later, once. None: it is answered; else what cancel() takes. REQUIRES route.blocking(); it outlives the read.
  std::optional<ReadId> start(const Route& route, Target target, const AgentViewPtr& view, Answer answer);
  std::optional<ReadId> start(const Route& route, Target&& target, const AgentViewPtr& view, std::unique_ptr<Responder> responder);
  // Without this, every response is rendered on the loop. There are two queues so that the read of one service
  // does not wait behind listings.
  void render_with(RenderQueue& listings, RenderQueue& services) { listings_ = &listings, services_ = &services; }
  // Whoever asked has gone; nothing happens if it was answered.
  void cancel(ReadId id) { (void)take(id); }
  // A newer view: answers whom it wakes, the first slice at once.
  void on_view(const AgentViewPtr& view);
  // Answers everything that waits: blocking reads as if their wait were over, the others with Unavailable.
  void finish_all(std::string_view reason = "the agent is stopping");

  [[nodiscard]] std::size_t waiting() const { return reads_.size(); }

 private:
  struct Read {
    ReadId id = 0;
    const Route* route = nullptr;
    Target target;
    ReadOptions options;
    std::uint64_t fresh_from = 0;  // an answer of this index or later
    bool barrier_done = false;
    MonoTime deadline{};
    std::string group;             // equal for equal queries
    std::unique_ptr<Responder> responder;
    bool offset_removed = false;   // from options.min_index
    MonoTime wait_until = kNever;  // set when it first waits for a change
    std::uint64_t index_floor = 0;
    ReadNeed need = ReadNeed::None;
    model::Topic topic;            // for ReadNeed::Topic
    std::optional<Result<Rendered>> rendered;  // from a RenderQueue
  };

  void admit(Read&& read);
  void on_barrier(ReadId id, const Result<std::uint64_t>& index);
  [[nodiscard]] static bool is_shared(const Read& read) { return read.route->replicated(); }  // else neither servers nor catalog matter
  [[nodiscard]] static bool needs_peer_barrier(const Read& read) {
    return !read.target.peer.empty() && read.options.mode == model::ReadMode::Consistent;
  }
  void advance(ReadId id);
  void wait_for_change(Read& read);
  void answer(ReadId id);
  void end_wait(ReadId id);
  [[nodiscard]] Result<Rendered> render(const Route& route, Reading& reading) const;
  void conclude(ReadId id, const Result<Rendered>& rendered);
  [[nodiscard]] const Rendered* find_kept(const Read& read);
  void keep(const Read& read, const Rendered& rendered);
  void render_later(const Read& read);
  void forward(const Read& read) const;
  void set_deadline(Read& read, MonoTime deadline);
  void leave_group(const Read& read);
  void reply(const Read& read, const Rendered& rendered);
  void add_headers(const Read& read, std::uint64_t index, net::HttpResponse& response) const;
  void fail(ReadId id, const Error& error);
  void work();
  // Each does one step; false: it had none to do.
  bool step_due();
  bool step_wake();
  bool step_deadline();
  void ask_group(const std::unordered_set<ReadId>& ids);
  void answer_woken();
  Read take(ReadId id);
  [[nodiscard]] bool waits_for_change(const Read& read) const;
  void arm();

  net::Loop& loop_;
  ServerClient& servers_;
  Rng rng_;
  AgentViewPtr view_;
  RenderQueue* listings_ = nullptr;
  RenderQueue* services_ = nullptr;
  bool finishing_ = false;
  ReadId next_id_ = 1;
  std::unordered_map<ReadId, Read> reads_;
  std::unordered_set<ReadId> behind_;                     // wait for the view to reach fresh_from, or to have a topic
  std::map<std::string, std::unordered_set<ReadId>> groups_;
  std::queue<ReadId> due_;                  // may be past their first or second stage
  bool view_is_new_ = false;                // all groups are to be asked once more
  std::optional<std::string> asked_up_to_;  // the group that was asked last; none: no round through them is under way
  std::vector<ReadId> woken_reads_;         // of that group, not answered yet
  Result<Rendered> woken_answer_{Rendered{}};  // what each of them gets
  std::set<std::pair<MonoTime, ReadId>> deadlines_;
  std::unordered_map<std::string, Rendered> kept_;  // by group
  std::size_t kept_bytes_ = 0;
  AgentViewPtr kept_of_;
  net::Timer timer_;
  Gauge waiting_;
  Counter woken_;
};

}  // namespace mesh::agent
