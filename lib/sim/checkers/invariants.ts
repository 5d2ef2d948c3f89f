/**
 * Everything that must hold in a run, by number. A run has two kinds of moments to check: while
 * faults come and go, and at rest. "At rest" is: all faults have ended, sessions have stopped, and
 * nodes have had the time to make all copies equal by themselves.
 *
 * | | what must hold | checked | by |
 * | --- | --- | --- | --- |
 * | I1 | no acknowledged write is lost | at rest | `lib/sim/checkers/oracle.ts` |
 * | I2 | nothing comes back that an acknowledged write had seen | at rest | the same |
 * | I3 | a read returns only what was written, byte for byte | always | the same |
 * | I4 | all owners of a key hold the same bytes, nobody else holds any, and no hint is left | at rest | `lib/sim/checkers/convergence.ts` |
 * | I5 | siblings have not seen each other | always | `lib/sim/checkers/oracle.ts` |
 * | I6 | a dot names one write for ever | always | the same |
 * | I7 | a session sees what it wrote, and never less than it saw | always | the same |
 * | I8 | with strict quorums and R + W > N a read sees every write acknowledged before it | always | the same |
 * | I9 | counters lose no addition, and count none twice | in a test | `test/sim/counters.test.ts` |
 * | I10 | a copy that arrives again changes nothing | at rest | `lib/sim/checkers/redundant-write-checker.ts` |
 * | I11 | each hash tree is that of the records | at rest | `lib/sim/checkers/hash-trees.ts` |
 * | I12 | reading or comparing equal copies writes nothing | at rest | `lib/sim/checkers/redundant-write-checker.ts` |
 * | I13 | each request ends by its deadline with a typed outcome | always | `lib/sim/checkers/deadlines.ts`, `lib/sim/swarm/workload.ts` |
 * | I14 | mailboxes, hints and requests keep to their limits | always | `lib/sim/checkers/limits.ts` |
 * | I15 | each partition has as many distinct owners as it can, and all members of an epoch have one ring | always | `lib/sim/checkers/ring-agreement.ts` |
 * | I16 | the same seed gives the same run | in a sample of seeds | `lib/sim/swarm/run-seed.ts` |
 * | I17 | the living serve what they can | when most nodes have died | `lib/sim/swarm/liveness.ts` |
 * | I18 | what failed for certain was applied nowhere | always | `lib/sim/checkers/oracle.ts` |
 * | I19 | an item of a map is changed in one step, and several as a whole | at the end of a round | `lib/sim/checkers/item-history.ts` |
 * | I20 | what a map says of an item changes by a write alone, also when its process has died | at the end of a round | the same |
 * | I21 | requests end soon if one node is cut off and the others have enough copies | at rest | `lib/sim/swarm/isolated-node.ts` |
 * | I22 | whoever watches items hears of each change once, in order | always | `lib/sim/checkers/watch-checker.ts` |
 * | I23 | an item is found by the indexes of its map | always | `lib/sim/checkers/index-entries.ts` |
 * | I24 | a disk that the host says can be lost has no acknowledged write alone | always | `lib/sim/checkers/disk-redundancy.ts` |
 *
 * This file decides when each is checked.
 */
import { isBucketKey } from '../../core/base/address.ts';
import { decodeVersionSet } from '../../core/clock/version-set.ts';
import { MessageKind } from '../../core/protocol/messages.ts';
import type { CommittedPut } from '../disk/disk-file.ts';
import type { LocatedKey } from '../plan/buckets.ts';
import type { ObservedEnvelope } from '../world/world.ts';
import type { CheckedRun } from './checked-run.ts';
import { Convergence, mergeReplicas } from './convergence.ts';
import { awaitRequests, checkNothingPending } from './deadlines.ts';
import { checkDiskRedundancy } from './disk-redundancy.ts';
import { checkHashTrees } from './hash-trees.ts';
import { checkLimits } from './limits.ts';
import { RedundantWriteChecker } from './redundant-write-checker.ts';
import { RingAgreement } from './ring-agreement.ts';

/**
 * The oracle judges one in this many of the records that nodes send each other: decoding all would
 * take too long.
 */
const SAMPLE_EVERY = 4;
/**
 * Building all hash trees costs more than the other checks, so only one round of checks in this
 * many does.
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

  /** Judges what replicas are told: I3, I5 and I6. */
  onMessage({ source, target, message }: ObservedEnvelope): void {
    if (message.kind !== MessageKind.ReplicaPut) return;
    // Items of maps have a judge of their own.
    if (message.copies.some(({ key }) => !isBucketKey(key))) return;
    this.redundantWrites.onReplicaPut(source, target, message);
    for (const { key, record } of message.copies) {
      if (this.copyCount++ % SAMPLE_EVERY !== 0) continue;
      this.run.oracle.checkSet(key, decodeVersionSet(record), 'a write to a replica');
    }
  }

  /** A node has committed. */
  onCommitted(puts: readonly CommittedPut[]): void {
    this.redundantWrites.onCommitted(puts);
  }

  /** Checks the ring that a world begins with. */
  checkStart(): void {
    this.ring.checkReplicas();
  }

  /** Checks what must hold whatever goes wrong. Call this every few milliseconds. */
  checkRunning(): void {
    checkLimits(this.run);
    this.ring.checkEpochs();
    checkDiskRedundancy(this.run);
    if (this.checkCount++ % TREES_EVERY === 0) checkHashTrees(this.run);
  }

  /**
   * Brings a healed world to rest and checks all that must hold then, up to the first check that
   * fails.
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

  /** The oracle judges what all copies of a key hold together: I1, I2 and I18. */
  private checkKey({ key, partition, bucket }: LocatedKey): void {
    const { world, oracle } = this.run;
    const owners = world.preferenceLists.of(partition, bucket.replication.n);
    oracle.checkFinal(key, mergeReplicas(world, partition, key, owners), world.nowMs);
  }
}
