// The planted bugs of the mutation proof: M(Name, "what is broken"). One row here, one `if (MESH_MUTANT(Name))` at the
// place in the product that it breaks; scripts/mutants then demands that a seed of the simulator finds it.
#pragma once

#define MESH_MUTANT_LIST(M) \
  M(VoteGivenTwice, "core: a second candidate of a term gets the vote, too") \
  M(VoteNotPersisted, "core: the vote stays in memory") \
  M(VoteForShorterLog, "core: the candidate's log is not compared") \
  M(DamagedVotes, "core: a server with a damaged log votes") \
  M(VoteWhileLeaderHeard, "core: votes are given while the leader is heard") \
  M(NoPreVote, "core: who hears no leader asks for votes at once, in a new term") \
  M(LeaderWithoutQuorum, "core: a leader that hears no quorum goes on") \
  M(ElectedByHalf, "core: half of an even number of voters elects") \
  M(QuorumOneShort, "core: one server less than a majority commits and confirms") \
  M(OldTermCommitted, "core: entries of an older term are committed by counting") \
  M(OwnDiskNotAwaited, "core: the leader counts its own entries before they are durable") \
  M(AckBeforeDurable, "core: a follower acknowledges before the write") \
  M(AppliedBeforeDurable, "core: entries are applied that this disk does not hold") \
  M(PreviousNotChecked, "core: the term of the entry before an append is not compared") \
  M(DamagedLogTrusted, "core: what a damaged log holds below the tables' index counts as committed") \
  M(DamagedCommits, "core: a damaged log takes the commit index of a leader that does not know of the damage") \
  M(RepairUnheard, "core: a leader waits for the one acknowledgement that ends a repair") \
  M(OldVoteCounted, "core: a vote from an earlier term counts")              \
  M(PreVoteCounted, "core: a late pre-vote counts as a vote")                \
  M(VoteInOldTerm, "core: a request from an earlier term gets a vote")       \
  M(VoteSentEarly, "core: a vote is sent before it is durable")              \
  M(VoteClearedInTerm, "core: stepping down clears the vote of the same term") \
  M(VoteAfterRestart, "core: a restarted server votes within the lease that it confirmed") \
  M(LastTermIgnored, "core: the longer log wins a vote, whatever its last term") \
  M(LastIndexIgnored, "core: a shorter log with the same last term wins a vote") \
  M(OldLeaderObeyed, "core: a leader of an earlier term is followed")        \
  M(OldAckCounted, "core: an acknowledgement from an earlier term counts")   \
  M(DamagedCampaigns, "core: a server with a damaged log starts elections")  \
  M(RepairEndsUnmatched, "core: a repair ends before the log is known to match the leader's") \
  M(RepairEndsUnsynced, "core: a repair ends before its entries are durable") \
  M(OldRepairAccepted, "core: the target of an earlier repair ends this one") \
  M(LostAckCounted, "core: an acknowledgement from before the damage counts") \
  M(OldDamageAccepted, "core: a late response from an earlier repair counts") \
  M(MatchKeptAfterDamage, "core: the leader keeps the match index of a damaged follower") \
  M(OldHeartbeatEndsRepair, "core: a heartbeat response from before the damage ends a repair") \
  M(DamageNotStored, "log: a restart during a repair forgets the damage")    \
  M(RemovedNeverCampaigns, "core: a server whose removal is not committed starts no election") \
  M(TailNotCut, "core: a conflicting tail of the log is kept") \
  M(CommitBeyondMatch, "core: the leader's commit index is taken beyond what matches") \
  M(ReadWithoutQuorum, "core: a read index needs no answers") \
  M(ReadRoundReused, "core: answers to an earlier round confirm a read") \
  M(ReadBeforeOwnTerm, "core: reads are taken before an entry of the term is committed") \
  M(ReadNotAwaitingApply, "core: a read is served when its index is committed, not applied") \
  M(LeaseKeptInTransfer, "core: a transfer does not void the lease") \
  M(LeaseTooLong, "core: the lease lasts twice the election timeout") \
  M(LeaseBehindCommit, "core: lease reads while committed entries are not applied") \
  M(ChangeBeforeOwnTerm, "core: members are changed before an entry of the term is committed") \
  M(ChangeBeforeLastCommitted, "core: members are changed while the change before is not committed") \
  M(RemovedLeaderStays, "core: a leader that removed itself goes on") \
  M(StatesNotCompared, "core: the hashes of followers' states are not looked at") \
  M(LeaderStateRight, "core: a leader takes its own state for right, whatever the others tell") \
  M(LostStateGoesOn, "core: entries are applied to a state that was given up") \
  M(LostStateRead, "core: a state that was given up is read") \
  M(ReliefByAnybody, "core: a leader with a slow disk hands over to a server with a slow disk") \
  M(SnapshotWithoutConfiguration, "core: an installed snapshot leaves the old configuration in force") \
  M(LogNotSynced, "log: no fdatasync behind the records") \
  M(ControlNotSynced, "log: no fdatasync behind term, vote and base") \
  M(TruncationNotWritten, "log: a cut is not recorded") \
  M(ChecksumNotChecked, "log: the checksum of a record is not looked at") \
  M(ReadsFromLocalState, "simulator's server: a read is answered without asking the core") \
  M(RottenReadRetried, "simulator's server: an entry that rotted while it ran is read again and again") \
  M(RepeatsAppliedTwice, "simulator's state machine: the table of sessions is not looked at") \
  M(SessionsNotInTables, "simulator's state machine: a restart or a snapshot forgets the sessions") \
  M(RottenRowsRead, "simulator's tables: the checksum of a row is not looked at") \
  M(FlushReportedNotDone, "simulator's tables: a flush reports what it has not written") \
  M(LevelNotAsked, "locks: a command is proposed that not every server knows") \
  M(SilentServerKnows, "members: a server that has not told its release is taken for a new one") \
  M(LateServerKnows, "members: a server that joins while the command level is raised is not asked") \
  M(MemberRowFirst, "members: a server's row goes before Raft has let it go") \
  M(MemberNotLetGo, "members: Raft does not let a server go that leaves") \
  M(MemberQuorumNotAsked, "members: a removal does not ask whether the others are a majority") \
  M(MemberLiveUnheard, "members: the beginning of a leadership is a sign of life of everybody") \
  M(MemberRetiresLive, "members: the vote is taken from servers that answer") \
  M(MemberAutopilotUnheard, "members: a leader goes by its own configuration, whatever was set for the cluster") \
  M(MemberUnderMinQuorum, "members: the dead lose their vote however few voters are left") \
  M(RestoreTakesServers, "members: a restore brings back the saved table of servers") \
  M(LockTakenFromHolder, "locks: who asks for a lock gets it, whoever has it") \
  M(LockDelayForgotten, "locks: a lock is free as soon as its session has ended") \
  M(LockDelayNotRestarted, "locks: a new leader takes the delays that it finds for over") \
  M(EndLeavesLocks, "locks: a session that ends leaves its locks held") \
  M(CriticalKeepsSession, "locks: sessions do not end with their checks") \
  M(SessionTimeNotRestarted, "locks: a new leader takes the time of the sessions that it finds for over") \
  M(EndingSessionRenewed, "locks: a session is renewed while its end is under way") \
  M(SessionsNotLoaded, "locks: a restart or a snapshot forgets the sessions") \
  M(HealthForgotten, "health: a new leader forgets what gossip told before") \
  M(HealthDoubtsForEver, "health: a leader that doubts itself does not stop") \
  M(GossipRumorsNeverEnd, "gossip: a rumor is sent for ever") \
  M(GossipOldNewsTaken, "gossip: an alive rumor of an older incarnation is believed") \
  M(GossipRefutesUnchanged, "gossip: a refutation keeps the incarnation") \
  M(GossipPrimaryKeyOnly, "gossip: only the primary key opens") \
  M(GossipEventsRepeated, "gossip: an event that was heard before is news again") \
  M(GossipPulledWrongWay, "gossip: coordinates move away from whom they should approach") \
  M(WatchDeltaFirst, "mesh: a change overtakes the catalog that a new subscriber is sent") \
  M(WatchDeltaDropped, "mesh: who subscribes again lacks the first changes since then") \
  M(WatchNotResumed, "mesh: a watch stream that was full is not resumed when it has room") \
  M(WatchServerBehind, "mesh: an agent takes an older catalog from a server that is behind") \
  M(TopicMissesNodeChange, "mesh: a node's change does not reach the subscribers of its services") \
  M(TopicResumedBlindly, "mesh: a resumed topic is kept without comparing its hash") \
  M(TopicRowsLeak, "mesh: an agent keeps rows that have left its topics") \
  M(TopicDropsSharedRows, "mesh: dropping a topic removes rows that another topic needs") \
  M(TopicAssumedLoaded, "mesh: a service that is not loaded is reported as having no instances") \
  M(PeerResyncMerged, "peering: a resync keeps imported rows that the peer no longer has") \
  M(PeerResyncVisibleEarly, "peering: a resync becomes visible batch by batch") \
  M(PeerSilenceIgnored, "peering: a silent stream stays ACTIVE") \
  M(PeerSiteNotUpdated, "peering: new roots and gateways of a peer are not stored") \
  M(PeerStoredRowsIgnored, "peering: a new or restored leader ignores the rows that were imported before") \
  M(PeerImportUnpaced, "peering: imports are written as fast as the peers send them") \
  M(PeerQuotaIgnored, "peering: the importer does not enforce the row quota") \
  M(PeerUnexportIgnored, "peering: a service that is no longer exported stays at the peer") \
  M(SnapshotMerged, "mesh: a catalog that comes anew does not take away what it lacks") \
  M(SyncForgetsRemovals, "mesh: anti-entropy leaves in the catalog what runs no more") \
  M(SyncRestsForEver, "mesh: anti-entropy does not look at what others write") \
  M(QueryWakesOneGroup, "mesh: a new catalog wakes the blocking queries for one thing only") \
  M(QueryNotAwaitingCopy, "mesh: a query is answered before the agent's copy is as new as the servers said") \
  M(KeyWakesOneRead, "mesh: a change of a key wakes one blocking read of it") \
  M(ProxyTimedOutPostResent, "proxy: a request whose attempt timed out counts as not delivered") \
  M(ProxyOneRetryTooMany, "proxy: a request gets one more retry than its limit") \
  M(ProxyRepeatsUnlimited, "proxy: the free repeat after a stale connection is never used up") \
  M(ProxyBackoffKeepsTried, "proxy: instances that were tried stay excluded after a backoff") \
  M(ProxyReplayLosesTrailers, "proxy: a replayed request has no trailers") \
  M(ProxyReplayOnlyLastPiece, "proxy: each piece of a request body overwrites the replay buffer") \
  M(ProxyBackoffBodyNotHeld, "proxy: the request body is not held during a backoff") \
  M(ProxyResponseWindowLeaks, "proxy: only the last blocked piece of a response returns its flow-control credit") \
  M(ProxyTruncationHidden, "proxy: a broken response ends with trailers even if it is not gRPC") \
  M(ProxyRefusedIsDelivered, "proxy: a stream that was reset with REFUSED_STREAM counts as delivered") \
  M(ProxyLostUploadHidden, "proxy: a reset after an early success response does not fail the upload") \
  M(ProxyResetHedgeKept, "proxy: a hedged attempt that was reset still counts as open") \
  M(ProxyFullTimeoutForwarded, "proxy: each attempt is sent the full timeout instead of the remaining time") \
  M(ProxyTryTimeoutKept, "proxy: the try timeout keeps running after the response headers") \
  M(ProxyDownloadIsIdle, "proxy: response data does not restart the idle timeout") \
  M(ProxyLongerTimeoutWins, "proxy: the longer of the caller's and the service's timeouts applies") \
  M(ProxyFirstRetryFree, "proxy: a first retry bypasses the retry budget even if the instance is not ejected") \
  M(ProxyPendingSlotKept, "proxy: a request still counts as pending after it gets a connection") \
  M(ProxyBreakerSlotDropped, "proxy: a request releases its circuit breaker slot as soon as it is admitted") \
  M(ProxyFastPathForgetsRequest, "proxy: a connection that leaves the fast path forgets its open stream") \
  M(ProxyFastPathEndsEarly, "proxy: the fast path ends a message whose body is incomplete") \
  M(ProxyFastPathLosesTrailers, "proxy: the fast path drops a response's trailers") \
  M(ProxyDeliveredBodyRetained, "proxy: a large body stays in memory after another agent reports its delivery")
