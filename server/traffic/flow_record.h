// The tables of the flow record: one row per flow or direct caller, whichever hosts reported it.
//
// A full table drops the paths of the destinations with the most rows, and only then their oldest callers.
// Every drop is remembered as a loss. No I/O; one thread at a time.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "model/names.h"
#include "server/traffic/merged_counts.h"

namespace mesh::server {

inline constexpr std::size_t kRecordFlowsMax = 131'072;  // about 50 MB with typical names
inline constexpr std::size_t kRecordDirectMax = 32'768;
inline constexpr std::size_t kRecordSharesMax = 524'288;  // per table
inline constexpr std::size_t kRecordLossesMax = 4'096;    // further services share one entry

struct RecordLimits {
  std::size_t flows = kRecordFlowsMax;
  std::size_t direct = kRecordDirectMax;
  std::size_t shares = kRecordSharesMax;
};

class FlowRecord {
 public:
  using Losses = std::map<std::string, RecordLoss, model::NameLess>;  // by service
  using HostTest = std::function<bool(HostKey)>;

  explicit FlowRecord(RecordLimits limits = {});

  // Returns whether a row was added. REQUIRES validated rows, with Node and Address set in those with a
  // source.
  bool add(HostKey host, const model::FlowReport& report, WallTime now);
  void note_loss(const RecordLoss& loss);
  // Expires old rows and losses, and frees the shares of removed hosts. Their rows stay.
  void sweep(WallTime now, const HostTest& is_member);

  // The rows that were seen since then and have this source or destination, if any. The first row of each
  // pair has priority at kFlowsToldMax. Sets `flows` and `left_out`, and returns whether every pair is there.
  bool select_flows(std::string_view service, WallTime since, model::FlowsResponse& out) const;
  // All rows. Only the hosts that pass the test contribute open connections.
  [[nodiscard]] std::vector<model::DirectFlow> direct_flows(const HostTest& is_current) const;
  [[nodiscard]] const Losses& losses() const { return losses_; }
  // The number of rows that were dropped because a table was full.
  [[nodiscard]] std::uint64_t dropped() const { return dropped_; }

  // These leave `began` and `since` to the caller.
  [[nodiscard]] StoredRecord stored() const;
  void load(const StoredRecord& stored);

 private:
  struct FlowRow {
    MergedCounts counts;
    model::Protocol protocol = model::Protocol::Tcp;
    bool collapsed = false;
  };
  struct DirectKey {
    std::string destination;
    std::string origin;  // with a source, the node; otherwise the address
    std::string unit;
    bool same_host = false;
    std::string source;
    friend auto operator<=>(const DirectKey&, const DirectKey&) = default;  // NOLINT(modernize-use-nullptr)
  };
  struct DirectRow {
    MergedCounts counts;
    std::string address;
    bool captured = false;
  };
  using Flows = std::map<model::FlowKey, FlowRow>;
  using DirectFlows = std::map<DirectKey, DirectRow>;

  MergedCounts::Taken add_flow(const model::Flow& flow, const HostShare& share, WallTime now);
  FlowRow& flow_row(const model::FlowKey& key);
  DirectRow& direct_row(const model::DirectFlow& flow);
  void withdraw_folded(const model::FlowKey& wide, const HostShare& share, bool is_new);
  void erase_renamed(const std::vector<model::DirectFlow>& complete);
  void make_room_for_flows();
  void collapse_paths(std::size_t owner_rows_min, std::size_t target);
  void collapse(const model::FlowKey& group);
  template <class Rows>
  void evict(Rows& rows, ShareBudget& budget, std::size_t spared, std::size_t target);
  [[nodiscard]] static DirectKey direct_key_of(const model::DirectFlow& flow);
  [[nodiscard]] static model::Flow flow_of(const Flows::value_type& row);
  [[nodiscard]] static model::DirectFlow direct_flow_of(const DirectFlows::value_type& row);

  RecordLimits limits_;
  Flows flows_;
  DirectFlows direct_;
  ShareBudget flow_shares_;
  ShareBudget direct_shares_;
  Losses losses_;
  std::uint32_t reports_ = 0;
  std::uint64_t added_ = 0;
  std::uint64_t dropped_ = 0;
};

}  // namespace mesh::server
