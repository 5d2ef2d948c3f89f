/**
 * The ring checker. It verifies that every partition has as many distinct replica nodes as
 * possible, that all members agree on the ring of an epoch (I15), and that membership changes
 * complete (I17, Dynamo §4.8.1).
 */
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { describeAddress } from '../../../lib/core/protocol/describe.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import {
  type CheckedRun,
  waitFor,
} from '../../../lib/simulator/model-host/checkers/checked-run.ts';

/**
 * After the faults are healed, a membership change must complete within this time, plus allowances
 * for anti-entropy and fsyncs.
 */
const CHANGE_MS_MAX = 120_000;
/** The number of anti-entropy periods that a membership change is allowed to take. */
const COMPARISON_COUNT_MAX = 64;
/**
 * The number of fsyncs per node that a membership change is allowed to take. It assumes the worst
 * case, in which a node fsyncs after every message.
 */
const SYNC_COUNT_MAX = 200;

export class RingAgreement {
  private readonly run: CheckedRun;
  /** The first ring that was observed for each epoch. */
  private readonly rings = new Map<number, Ring>();

  constructor(run: CheckedRun) {
    this.run = run;
  }

  /**
   * Checks that all nodes have the same ring for the same epoch. The check is skipped in two kinds
   * of runs, where rings can legitimately differ. If a member is forcibly removed, two halves of
   * the cluster can each continue without the other. If faults destroy more data than the quorums
   * tolerate, all nodes can forget a ring.
   */
  checkEpochs(): void {
    const { world, plan, report } = this.run;
    if (!plan.isWithinModel || plan.faults.includes('remove')) return;
    for (const node of world.nodes) {
      if (!world.isUp(node)) continue;
      const { settled } = world.node(node).ring.current;
      const first = this.rings.get(settled.epoch);
      if (first === undefined) this.rings.set(settled.epoch, settled);
      else if (first !== settled && first.owners.some((owner, at) => owner !== settled.owners[at]))
        report('I15 ring', `nodes have two different rings for epoch ${settled.epoch}`);
    }
  }

  /**
   * Checks that every partition has N distinct replica nodes for each bucket's N, or all nodes if
   * there are fewer.
   */
  checkReplicas(): void {
    const factors = this.run.keys.map(({ bucket }) => bucket.replication.n);
    for (const n of new Set(factors)) this.checkReplicasFor(n);
  }

  private checkReplicasFor(n: number): void {
    const { ring, preferenceLists } = this.run.world;
    // A node that owns no partition appears in no preference list, so it is not counted.
    const expectedCount = Math.min(n, new Set(ring.owners).size);
    for (let partition = 0; partition < ring.partitionCount; partition++) {
      const replicas = preferenceLists.of(partition as PartitionId, n);
      if (replicas.length === expectedCount && new Set(replicas).size === expectedCount) continue;
      const names = replicas.map(describeAddress).join(' ');
      this.run.report(
        'I15 ring',
        `partition ${partition} should have ${expectedCount} distinct replica nodes, but has: ${names}`,
      );
    }
  }

  /** Waits for all membership changes to complete, and then checks the resulting ring. */
  awaitChange(): void {
    const { run } = this;
    const { world, advanceRing, report, isOver, restartStopped } = run;
    const { antiEntropyMs, syncMs, threads } = run.plan;
    const syncCount = (SYNC_COUNT_MAX * world.nodes.length) / threads;
    const boundMs = CHANGE_MS_MAX + COMPARISON_COUNT_MAX * antiEntropyMs + syncCount * syncMs;
    const isSettled = () => {
      restartStopped();
      return advanceRing();
    };
    if (waitFor(run, boundMs, isSettled) || isOver()) return this.checkReplicas();
    report('I17 liveness', `a ring change did not complete: ${this.describeStages()}`);
  }

  private describeStages(): string {
    const { world } = this.run;
    const stages = world.nodes.map((node) => {
      const { current: present } = world.node(node).ring;
      const stage =
        present.planned === null
          ? ''
          : present.isReading
            ? ', reading from the next ring'
            : ', also writing to the next ring';
      return `${describeAddress(node)} ring ${present.settled.epoch}${stage}`;
    });
    return stages.join('; ');
  }
}
