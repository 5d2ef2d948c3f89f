/**
 * The numbered invariants that the simulator checks, and the schedule on which it checks them.
 *
 * Some invariants must always hold, even while faults are injected. Others are checked after
 * recovery, when all faults are healed, the workload has stopped, and the nodes have had time to
 * converge on their own. The source also calls this state "at rest".
 *
 * | | Invariant | When | Checker |
 * | --- | --- | --- | --- |
 * | I1 | No acknowledged write is lost. | after recovery | `lib/simulator/model-host/checkers/oracle.ts`, `test/simulator/swarm/map-writes.ts` |
 * | I2 | No value that an acknowledged write superseded is resurrected. | after recovery | `lib/simulator/model-host/checkers/oracle.ts` |
 * | I3 | A read returns only values that were written, byte for byte. | always | same as above |
 * | I4 | All replica nodes of a key store identical bytes, no other node stores the key, and no hint remains. | after recovery | `lib/simulator/model-host/checkers/convergence.ts` |
 * | I5 | Siblings are concurrent. | always | `lib/simulator/model-host/checkers/oracle.ts` |
 * | I6 | A dot is never reused for another write. | always | same as above |
 * | I7 | Sessions provide read-your-writes and monotonic reads. | always | same as above |
 * | I8 | With strict quorums and R + W > N, a get or scan sees every write acknowledged before it began. For local quorums, this holds within a zone. | always | same as above |
 * | I9 | Counters apply every increment exactly once. | in a test | `test/sim/counters.test.ts` |
 * | I10 | Replication is idempotent: a redelivered write changes nothing. | after recovery | `test/simulator/checkers/redundant-write-checker.ts` |
 * | I11 | Every Merkle tree matches the stored records. | after recovery | `test/simulator/checkers/hash-trees.ts` |
 * | I12 | Reads and anti-entropy write nothing if the replicas are identical. | after recovery | `test/simulator/checkers/redundant-write-checker.ts` |
 * | I13 | Every request completes by its deadline, with a typed outcome. | always | `test/simulator/checkers/deadlines.ts`, `test/simulator/swarm/workload.ts` |
 * | I14 | Mailboxes, hints and requests stay within their limits. | always | `test/simulator/checkers/limits.ts` |
 * | I15 | Every partition has as many distinct replica nodes as possible, and all members agree on the ring of an epoch. | always | `test/simulator/checkers/ring-agreement.ts` |
 * | I16 | The same seed gives the same run. | in a sample of seeds | `test/simulator/swarm/determinism.ts` |
 * | I17 | Surviving nodes serve every key for which they can form a quorum. | after most nodes have failed | `test/simulator/swarm/liveness.ts` |
 * | I18 | A write that failed with a definite error was not applied on any node. | always | `lib/simulator/model-host/checkers/oracle.ts` |
 * | I21 | Requests complete promptly if one node is isolated and the others form a quorum. | after recovery | `test/simulator/swarm/isolated-node.ts` |
 * | I24 | A disk that the host considers safe to lose never holds the sole replica of an acknowledged write. | always | `test/simulator/checkers/disk-redundancy.ts` |
 * | I25 | Zone latency alone causes no hint, hedged request, failover or suspicion of a peer. | without faults | `test/simulator/swarm/healthy-zones.ts` |
 * | I26 | A read does not wait for a zone if nearer ones have R replicas. | without faults | same as above |
 * | I27 | A local quorum takes less than one crossing between zones, and its writes reach all zones. | without faults, and while the zones are partitioned | same as above |
 * | I28 | A request succeeds well before its deadline if its own keys have a responsive quorum. | while a minority is dead, frozen or cut off, and on the real host during ring changes | `test/simulator/swarm/availability/availability.ts` |
 * | I29 | `updateMany` and `drop` change each item atomically, and miss no item once they complete. An index contains every item, and its counts are exact. | in a separate run with faults | `test/simulator/bulk/bulk-workload.ts` |
 * | I30 | A frozen node is marked down by its neighbors and by a peer that waits for it, and no healthy node is. | in a separate large cluster | `test/simulator/swarm/large-cluster.ts` |
 * | I31 | After faults are healed, all members agree on a ring that includes every accepted change, and consider each other up. | in a separate large cluster | same as above |
 * | I32 | On each side of a network partition that has W nodes, the first write succeeds, and later ones are as fast as in a healthy cluster. | in a separate large cluster | `test/simulator/swarm/writable-sides.ts` |
 * | I33 | A scan, index query or count reflects every write that was acknowledged, or that a get had returned, before it began. | in a separate run with faults | `test/simulator/checkers/range-history.ts` |
 * | I34 | Writes, transactions, snapshots, exports and reads of any length are strictly serializable. So are the reads of aborted attempts, and no transaction commits twice. A write in doubt never contradicts what a read has shown, and a watch reports every change exactly once and in order. | in a separate run with faults | `test/simulator/checkers/serial-history.ts` |
 * | I35 | No write adds a duplicate to a unique index, and none is rejected without a conflict. | in a separate run with faults | `test/simulator/checkers/unique-history.ts` |
 * | I36 | A client's calls on an item take effect in their order, and a caller that gives up affects no other. Errors end within two timeouts after a stall, and `close()` settles every call. | in a separate run with faults | `test/simulator/checkers/call-order.ts`, `test/simulator/bulk/rules-workload.ts` |
 * | I37 | While an outage, an import, a hot key, a backfill or an idle callback holds up some calls, calls on other healthy items keep their latency. Only transactions of several items need the partition of the intents. | in a separate run without random faults | `test/simulator/bulk/bystander-workload.ts` |
 * | I38 | Every call of another thread or process ends by its deadline, and one that has failed with a definite error is never applied. | on the real host, while the host is frozen | `test/helpers/real-host/deadline-workload.ts` |
 * | I39 | A commit is reported only when it is durable, and the overlay has its writes until they are stored. Its intent outlives those writes, and keeps its items from being garbage-collected. | in the separate runs of maps | `test/simulator/checkers/deferred-checker.ts` |
 */
import { isBucketKey } from '../../../lib/core/base/address.ts';
import { decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import type { CheckedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import {
  Convergence,
  mergeReplicas,
} from '../../../lib/simulator/model-host/checkers/convergence.ts';
import type { LocatedKey } from '../../../lib/simulator/model-host/plan/buckets.ts';
import type { ObservedEnvelope } from '../../../lib/simulator/model-host/world/world.ts';
import type { CommittedPut } from '../../../lib/simulator/shared/disk/disk-file.ts';
import { awaitRequests, checkNothingPending } from './deadlines.ts';
import { checkDiskRedundancy } from './disk-redundancy.ts';
import { checkHashTrees } from './hash-trees.ts';
import { checkLimits } from './limits.ts';
import { RedundantWriteChecker } from './redundant-write-checker.ts';
import { RingAgreement } from './ring-agreement.ts';

/**
 * The oracle checks one in this many replicated records, because decoding all of them is too slow.
 */
const SAMPLE_EVERY = 4;
/**
 * Merkle trees are verified in one of this many periodic checks, because rebuilding them is
 * expensive.
 */
const TREES_EVERY = 8;

export class Invariants {
  private readonly run: CheckedRun;
  private readonly ring: RingAgreement;
  private readonly convergence: Convergence;
  private readonly redundantWrites: RedundantWriteChecker;
  private copyCount = 0;
  private checkCount = 0;

  constructor(run: CheckedRun) {
    this.run = run;
    this.ring = new RingAgreement(run);
    this.convergence = new Convergence(run);
    this.redundantWrites = new RedundantWriteChecker(run);
  }

  /**
   * Checks a sample of the records that are sent to replica nodes: their values must come from real
   * writes (I3), their siblings must be concurrent (I5), and no version ID may be reused (I6).
   */
  onMessage({ source, target, message }: ObservedEnvelope): void {
    if (message.kind !== MessageKind.ReplicaPut) return;
    // The test oracle checks only the keys of buckets. Map items are checked for linearizability
    // separately.
    if (message.copies.some(({ key }) => !isBucketKey(key))) return;
    this.redundantWrites.onReplicaPut(source, target, message);
    for (const { key, record } of message.copies) {
      if (this.copyCount++ % SAMPLE_EVERY !== 0) continue;
      this.run.oracle.checkSet(key, decodeVersionSet(record), 'a write to a replica');
    }
  }

  /** Observes the records that a node has just committed. */
  onCommitted(puts: readonly CommittedPut[]): void {
    this.redundantWrites.onCommitted(puts);
  }

  /** Checks the replica placement of the simulated cluster's initial ring. */
  checkStart(): void {
    this.ring.checkReplicas();
  }

  /**
   * Checks the invariants that must hold even during faults. Call it every few virtual
   * milliseconds.
   */
  checkRunning(): void {
    checkLimits(this.run);
    this.ring.checkEpochs();
    checkDiskRedundancy(this.run);
    if (this.checkCount++ % TREES_EVERY === 0) checkHashTrees(this.run);
  }

  /**
   * Waits for the simulated cluster to recover after all faults are healed, and checks the
   * invariants that must hold afterward. It stops at the first violation.
   */
  checkAtRest(): void {
    const { run, ring, convergence, redundantWrites } = this;
    const checks = [
      () => this.endRequests(),
      () => ring.awaitChange(),
      () => (run.restartStopped() ? this.endRequests() : undefined),
      () => convergence.awaitConvergence(),
      () => (run.plan.awaitsCollection ? convergence.awaitTombstoneGc() : undefined),
      () => redundantWrites.checkReads(),
      () => redundantWrites.checkRedelivery(),
      ...run.keys.map((located) => () => this.checkKey(located)),
      () => checkHashTrees(run),
      () => checkNothingPending(run),
      () => checkLimits(run),
    ];
    for (const check of checks) {
      check();
      if (run.isOver()) return;
    }
    run.model.recordRepair();
  }

  private endRequests(): void {
    this.convergence.countDivergence();
    awaitRequests(this.run);
  }

  /**
   * Checks the merged replicas of a key for lost writes (I1), resurrected values (I2), and writes
   * that were applied despite a definite error (I18).
   */
  private checkKey({ key, partition, bucket }: LocatedKey): void {
    const { world, oracle } = this.run;
    const owners = world.preferenceLists.of(partition, bucket.replication.n);
    oracle.checkFinal(key, mergeReplicas(world, partition, key, owners), world.nowMs);
  }
}
