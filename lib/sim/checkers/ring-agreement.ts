/**
 * I15: every partition has as many distinct replicas as it can, and all members act by one ring of
 * an epoch. I17: a change of the ring comes to its end (Dynamo §4.8.1).
 */
import type { PartitionId } from '../../core/base/address.ts';
import { describeAddress } from '../../core/protocol/describe.ts';
import type { Ring } from '../../core/ring/ring.ts';
import { type CheckedRun, waitFor } from './checked-run.ts';

/** A ring change at rest ends within this time, and what comparisons and syncs add to it. */
const CHANGE_MS_MAX = 120_000;
/** Comparisons of a node with another one until a change is over, at most. */
const COMPARISON_COUNT_MAX = 64;
/**
 * Syncs of each node until a change is over, at most: this many if every turn takes a single
 * message.
 */
const SYNC_COUNT_MAX = 200;

export class RingAgreement {
  private readonly run: CheckedRun;
  /** The first ring that was seen of each epoch. */
  private readonly rings = new Map<number, Ring>();

  constructor(run: CheckedRun) {
    this.run = run;
  }

  /**
   * Nodes have the same ring of an epoch. Two cases are left out: when a member is removed for
   * good, two halves of the cluster may each go on without the other; and faults beyond the model
   * may make all nodes forget a ring.
   */
  checkEpochs(): void {
    const { world, plan, report } = this.run;
    if (!plan.isWithinModel || plan.faults.includes('remove')) return;
    for (const node of world.nodes) {
      if (!world.isUp(node)) continue;
      const { settled } = world.node(node).ring.present;
      const first = this.rings.get(settled.epoch);
      if (first === undefined) this.rings.set(settled.epoch, settled);
      else if (first !== settled && first.owners.some((owner, at) => owner !== settled.owners[at]))
        report('I15 ring', `nodes have two different rings for epoch ${settled.epoch}`);
    }
  }

  /** Every partition has as many distinct replicas as its buckets want, or as there are nodes. */
  checkReplicas(): void {
    const factors = this.run.keys.map(({ bucket }) => bucket.replication.n);
    for (const n of new Set(factors)) this.checkReplicasFor(n);
  }

  private checkReplicasFor(n: number): void {
    const { ring, preferenceLists } = this.run.world;
    // A node that owns no partition is in no preference list.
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

  /**
   * Lets a change of the ring come to its end, and then checks the ring that all members act by.
   */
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
      const { present } = world.node(node).ring;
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
