#include "agent/http_api/shared_reads.h"

#include <fmt/format.h>

#include <algorithm>

#include "agent/http_api/call.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/sites.h"
#include "agent/http_api/v1/shapes.h"
#include "base/mutant.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kKeptOverheadBytes = 128;
constexpr std::int64_t kWaitJitterDivisor = 16;  // Consul's: up to a sixteenth of the wait is added

class CallbackResponder final : public Responder {
 public:
  explicit CallbackResponder(SharedReads::Answer answer) : Responder({}), answer_(std::move(answer)) {}
  void reply(net::HttpResponse response) override { answer_(std::move(response)); }

 private:
  SharedReads::Answer answer_;
};

Error no_catalog() {
  return error(Code::Unavailable,
               "No cluster leader: this agent has not received the catalog yet; is a server running?");
}

}  // namespace

SharedReads::SharedReads(net::Loop& loop, ServerClient& servers, Rng rng, MetricRegistry* metrics)
    : loop_(loop), servers_(servers), rng_(std::move(rng)), timer_(loop, [this] { work(); }) {
  if (metrics == nullptr) return;
  waiting_ = metrics->gauge({.name = "meshd_http_waiting_reads", .help = "API reads that wait for a change or a server."});
  woken_ = metrics->counter({.name = "meshd_http_woken_reads_total", .help = "Blocking API reads completed by a change."});
}

std::optional<SharedReads::ReadId> SharedReads::start(const Route& route, Target target, const AgentViewPtr& view, Answer answer) {
  return start(route, std::move(target), view, std::make_unique<CallbackResponder>(std::move(answer)));
}

std::optional<SharedReads::ReadId> SharedReads::start(const Route& route, Target&& target, const AgentViewPtr& view,
                                                      std::unique_ptr<Responder> responder) {
  view_ = view;
  const auto refuse = [&responder](const Error& why) {
    responder->reply(error_response(why));
    return std::nullopt;
  };
  auto options = read_options(target);
  if (!options.ok()) return refuse(options.error());
  if (const auto selection = Selection::of(target); !selection.ok()) return refuse(selection.error());  // now, not when something changes
  if (route.scope == Scope::Content) options->min_index = content_hash_of(target.query.get("hash").value_or(""));
  if (reads_.size() >= kWaitingReadsMax) return refuse(error(Code::Overloaded, "too many pending reads ({}); retry later", reads_.size()));
  Read read;
  read.id = next_id_++;
  read.route = &route;
  read.group = read_key(route, target);
  read.target = std::move(target);
  read.options = *options;
  read.responder = std::move(responder);
  const ReadId id = read.id;
  admit(std::move(read));
  return reads_.contains(id) ? std::optional(id) : std::nullopt;
}

void SharedReads::admit(Read&& read) {
  const ReadId id = read.id;
  const bool stale = !is_shared(read) || read.options.mode == model::ReadMode::Stale || read.options.cached;
  if (stale && is_shared(read) && !view_->replica_ready) return read.responder->reply(error_response(no_catalog()));
  if (const Rendered* kept = stale ? find_kept(read) : nullptr) return reply(read, *kept);
  if (!stale && read.route->scope == Scope::Shared && view_->catalog.is_partial()) {
    // Loads the topic during the barrier. A forwarded read needs none, because the server does its own.
    Reading reading(*view_, read.target, 0);
    reading.probe();
    if (read.route->read(reading).ok() && reading.need() == ReadNeed::Server) return forward(read);
  }
  const std::string peer = needs_peer_barrier(read) ? read.target.peer : std::string();
  if (const Status active = peer.empty() ? Status() : check_peer_active(view_->catalog, peer); !active.ok())
    return read.responder->reply(error_response(active.error()));
  read.barrier_done = stale;
  read.deadline = loop_.now() + kReadTime;
  deadlines_.emplace(read.deadline, id);
  const model::ReadMode mode = read.options.mode;
  const MonoTime deadline = read.deadline;
  reads_.emplace(id, std::move(read));
  if (stale) {
    advance(id);
  } else if (!peer.empty()) {
    servers_.peer_barrier(peer, deadline, [this, id](const Result<std::uint64_t>& index) { on_barrier(id, index); });
  } else {
    servers_.barrier(mode, deadline, [this, id](const Result<std::uint64_t>& index) { on_barrier(id, index); });
  }
  waiting_.set(static_cast<double>(reads_.size()));
  arm();
}

void SharedReads::on_barrier(ReadId id, const Result<std::uint64_t>& index) {
  const auto found = reads_.find(id);
  if (found == reads_.end()) return;  // the client has gone
  if (!index.ok()) {
    if (needs_peer_barrier(found->second)) return fail(id, no_path_to(found->second.target.peer, index.error().message));
    return fail(id, error(index.error().code, "No cluster leader: {}; use ?stale to read this agent's cached catalog",
                          index.error().message));
  }
  found->second.barrier_done = true;
  found->second.fresh_from = *index;
  view_->await_index(*index);
  due_.push(id);
  arm();
}

// The second and third stage.
void SharedReads::advance(ReadId id) {
  Read& read = reads_.at(id);
  if (const auto rendered = std::exchange(read.rendered, std::nullopt)) return conclude(id, *rendered);
  const bool behind = view_->catalog.index() < read.fresh_from && !MESH_MUTANT(QueryNotAwaitingCopy);
  if (is_shared(read) && (!view_->replica_ready || behind)) {
    behind_.insert(id);
    return;
  }
  behind_.erase(id);
  if (is_shared(read) && !std::exchange(read.offset_removed, true))
    read.options.min_index = model::without_offset(read.options.min_index, index_offset(view_->catalog.cluster()));
  answer(id);
}

// Answers unless the client has seen that already.
void SharedReads::answer(ReadId id) {
  Read& read = reads_.at(id);
  if (const Rendered* kept = find_kept(read)) return reply(take(id), *kept);
  Reading reading(*view_, read.target, read.options.min_index);
  const auto rendered = render(*read.route, reading);
  if (rendered.ok() && rendered->need == ReadNeed::None && !reading.wanted()) return wait_for_change(read);
  if (rendered.ok()) keep(read, *rendered);
  conclude(id, rendered);
}

void SharedReads::end_wait(ReadId id) {
  Read& read = reads_.at(id);
  const std::uint64_t seen = std::exchange(read.options.min_index, 0);
  // The client's index may come from another server, which loaded the unchanged rows later than this one.
  if (is_shared(read) && !read.target.bearer.origin.empty() && seen <= view_->catalog.index()) read.index_floor = seen;
  answer(id);
}

Result<Rendered> SharedReads::render(const Route& route, Reading& reading) const {
  if (listings_ != nullptr && !finishing_) reading.allow_deferring();
  MESH_TRY_STATUS(route.read(reading));
  Rendered rendered = reading.outcome();
  if (rendered.need == ReadNeed::None && reading.wanted()) rendered.body = net::share(reading.take_response_body());
  return rendered;
}

const Rendered* SharedReads::find_kept(const Read& read) {
  if (kept_of_ != view_) kept_.clear(), kept_bytes_ = 0, kept_of_ = view_;
  const auto kept = read.options.min_index == 0 ? kept_.find(read.group) : kept_.end();
  return kept == kept_.end() ? nullptr : &kept->second;
}

void SharedReads::keep(const Read& read, const Rendered& rendered) {
  if (rendered.need != ReadNeed::None || !rendered.repeats || read.options.min_index != 0) return;
  const std::size_t bytes = read.group.size() + rendered.body->size() + kKeptOverheadBytes;
  if (kept_bytes_ + bytes <= kKeptAnswersBytesMax && kept_.emplace(read.group, rendered).second) kept_bytes_ += bytes;
}

// Responds, or gets what the handler needs.
void SharedReads::conclude(ReadId id, const Result<Rendered>& rendered) {
  if (!rendered.ok()) return fail(id, rendered.error());
  if (rendered->need == ReadNeed::None) return reply(take(id), *rendered);
  if (rendered->need == ReadNeed::Server) return forward(take(id));
  Read& read = reads_.at(id);
  leave_group(read);
  if (std::exchange(read.need, rendered->need) != rendered->need)
    set_deadline(read, loop_.now() + (read.need == ReadNeed::Topic ? kTopicLoadTimeout : kRenderTimeout));
  if (read.need == ReadNeed::Thread) return render_later(read);
  read.topic = rendered->topic;
  if (view_->catalog.holds(read.topic)) due_.push(id);  // the handler saw an older view
  else behind_.insert(id);
}

void SharedReads::render_later(const Read& read) {
  auto done = [this, id = read.id, view = std::weak_ptr(view_)](const Result<Rendered>& rendered) {
    const auto found = reads_.find(id);
    if (found == reads_.end()) return;
    if (rendered.ok() && view.lock() == view_ && kept_of_ == view_) keep(found->second, *rendered);
    found->second.rendered = rendered;
    due_.push(id);
    arm();
  };
  RenderQueue& queue = read.route->path.ends_with("/service/:service") ? *services_ : *listings_;
  queue.add(*read.route, read.target, view_,
            {read.responder->client(), [this, id = read.id] { return reads_.contains(id); }, std::move(done)});
}

void SharedReads::forward(const Read& read) const {
  const Duration wait = read.wait_until == kNever ? read.options.wait : read.wait_until - loop_.now();
  read.responder->forward(*read.route, read.target, read.options.min_index == 0 ? Duration{} : wait);
}

void SharedReads::set_deadline(Read& read, MonoTime deadline) {
  deadlines_.erase({read.deadline, read.id});
  read.deadline = deadline;
  deadlines_.emplace(deadline, read.id);
}

void SharedReads::wait_for_change(Read& read) {
  const std::int64_t jitter_max = std::max<std::int64_t>(read.options.wait.count() / kWaitJitterDivisor, 1);
  const auto jitter = Duration(static_cast<std::int64_t>(rng_.below(static_cast<std::uint64_t>(jitter_max))));
  if (read.wait_until == kNever) read.wait_until = loop_.now() + read.options.wait + jitter;
  read.need = ReadNeed::None;
  set_deadline(read, read.wait_until);
  groups_[read.group].insert(read.id);
}

void SharedReads::leave_group(const Read& read) {
  const auto group = groups_.find(read.group);
  if (group == groups_.end()) return;
  group->second.erase(read.id);
  if (group->second.empty()) groups_.erase(group);
}

void SharedReads::reply(const Read& read, const Rendered& rendered) {
  net::HttpResponse response;
  response.headers.add("Content-Type", "application/json");
  add_headers(read, std::max(rendered.index, read.index_floor), response);
  add_filtered_header(response, rendered.filtered, read.target.bearer);
  add_policy_header(response, view_->catalog);
  if (rendered.secrets != nullptr) return read.responder->send_with_secrets(std::move(response), rendered.body, rendered.secrets);
  read.responder->send(std::move(response), rendered.body);
}

void SharedReads::add_headers(const Read& read, std::uint64_t index, net::HttpResponse& response) const {
  if (read.route->scope == Scope::Content) return response.headers.add("X-Consul-ContentHash", content_hash_text(index));
  const bool stale = read.options.mode == model::ReadMode::Stale || read.options.cached;
  const Duration age = loop_.now() - view_->fresh_at;
  ReadHeaders headers{.index = index,
                      .known_leader = view_->has_leader(),
                      .last_contact = stale ? age : Duration{0}};
  const Duration peer_age = read.target.peer.empty() ? Duration{} : import_age(*view_, read.target.peer);
  headers.last_contact = std::max(headers.last_contact, peer_age);
  if (is_shared(read)) headers.index += index_offset(view_->catalog.cluster());
  if (is_shared(read)) headers.mode = stale ? model::ReadMode::Stale : read.options.mode;
  add_read_headers(response, headers);
  if (!read.options.cached) return;
  // Agents hold all of it at any time; while they are connected it is of this moment.
  response.headers.add("X-Cache", "HIT");
  response.headers.add("Age", std::to_string(std::max(view_->connected ? Duration{} : age, peer_age) / seconds(1)));
}

void SharedReads::fail(ReadId id, const Error& error) {
  Read read = take(id);
  read.responder->reply(error_response(error));
}

void SharedReads::on_view(const AgentViewPtr& view) {
  view_ = view;
  for (const ReadId id : std::exchange(behind_, {})) due_.push(id);
  kept_.clear(), kept_of_ = nullptr;  // an old view may hold a complete catalog
  view_is_new_ = true;
  work();
}

void SharedReads::work() {
  const MonoTime until = loop_.now() + kSliceTimeMax;
  for (std::size_t steps = 0; steps < kSliceStepsMax && (steps == 0 || loop_.now() < until); ++steps) {
    const bool advanced = step_due(), woke = step_wake(), ended = step_deadline();
    if (!advanced && !woke && !ended) break;
  }
  arm();
}

bool SharedReads::step_due() {
  if (due_.empty()) return false;
  const ReadId id = due_.front();
  due_.pop();
  if (reads_.contains(id)) advance(id);
  return true;
}

// A round through the groups is finished before the next begins: however fast views come, each group has its turn.
bool SharedReads::step_wake() {
  if (!woken_reads_.empty()) {
    answer_woken();
    return true;
  }
  if (!asked_up_to_ && !std::exchange(view_is_new_, false)) return false;
  const auto next = asked_up_to_ ? groups_.upper_bound(*asked_up_to_) : groups_.begin();
  if (next == groups_.end() || (asked_up_to_ && MESH_MUTANT(QueryWakesOneGroup))) {
    asked_up_to_.reset();
  } else {
    asked_up_to_ = next->first;
    ask_group(next->second);
  }
  return true;
}

void SharedReads::ask_group(const std::unordered_set<ReadId>& ids) {
  std::uint64_t oldest = UINT64_MAX;
  for (ReadId id : ids) oldest = std::min(oldest, reads_.at(id).options.min_index);
  const Read& any = reads_.at(*ids.begin());
  Reading reading(*view_, any.target, oldest);
  woken_answer_ = render(*any.route, reading);
  const bool wakes_all = !woken_answer_.ok() || reading.need() == ReadNeed::Topic || reading.need() == ReadNeed::Server;
  if (!wakes_all && !reading.wanted()) return;
  for (ReadId id : ids)
    if (wakes_all || reading.is_news_to(reads_.at(id).options.min_index)) woken_reads_.push_back(id);
}

void SharedReads::answer_woken() {
  const ReadId id = woken_reads_.back();
  woken_reads_.pop_back();
  if (reads_.contains(id) && waits_for_change(reads_.at(id))) {  // else the client has gone, or its wait is over
    woken_.add();
    conclude(id, woken_answer_);
  }
  if (woken_reads_.empty()) (void)std::exchange(woken_answer_, Rendered{});  // lets a large body go
}

// The read leaves every list.
SharedReads::Read SharedReads::take(ReadId id) {
  auto node = reads_.extract(id);
  if (node.empty()) return {};
  Read read = std::move(node.mapped());
  behind_.erase(id);
  leave_group(read);
  deadlines_.erase({read.deadline, id});
  waiting_.set(static_cast<double>(reads_.size()));
  return read;
}

bool SharedReads::waits_for_change(const Read& read) const {
  const auto group = groups_.find(read.group);
  return group != groups_.end() && group->second.contains(read.id);
}

void SharedReads::finish_all(std::string_view reason) {
  finishing_ = true;
  while (!deadlines_.empty()) {
    const ReadId id = deadlines_.begin()->second;
    if (waits_for_change(reads_.at(id)) || reads_.at(id).need == ReadNeed::Thread) end_wait(id);
    if (reads_.contains(id)) take(id).responder->interrupt(error(Code::Unavailable, "{}", reason));
  }
  finishing_ = false;
  arm();
}

bool SharedReads::step_deadline() {
  if (deadlines_.empty() || deadlines_.begin()->first > loop_.now()) return false;
  const ReadId id = deadlines_.begin()->second;
  const Read& read = reads_.at(id);
  if (waits_for_change(read)) {
    end_wait(id);
  } else if (read.need == ReadNeed::Topic) {
    fail(id, not_loaded(*view_, read.topic));
  } else if (read.need == ReadNeed::Thread) {
    fail(id, too_many_unread_responses(read.responder->client()));
  } else if (!read.barrier_done && needs_peer_barrier(read)) {
    fail(id, no_path_to(read.target.peer, "the consistent read was not confirmed in time"));
  } else if (!read.barrier_done || !view_->replica_ready) {
    fail(id, no_catalog());
  } else {
    fail(id, error(Code::Timeout, "this agent's catalog is behind the servers (at {}, wanted {}); use ?stale to read it anyway",
                   view_->catalog.index(), read.fresh_from));
  }
  return true;
}

void SharedReads::arm() {
  if (!due_.empty() || asked_up_to_ || view_is_new_) {
    timer_.start_at(loop_.now());
  } else if (deadlines_.empty()) {
    timer_.stop();
  } else {
    timer_.start_at(deadlines_.begin()->first);
  }
}

}  // namespace mesh::agent
