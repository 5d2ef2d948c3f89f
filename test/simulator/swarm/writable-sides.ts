/**
 * Checks that a bucket stays writable on both sides of a network partition (I32), even if a side is a few
 * arbitrary nodes of a large cluster that have never exchanged a message.
 *
 * Each update reads a new key and then writes it, through a random node of one side. The first updates
 * must succeed within the default timeout. Later ones must be as fast as before the partition. Once the
 * network is healed, the nodes must stop using fallback nodes.
 */
import type { RequestSettings } from '../../../lib/client/client.ts';
import { type ActorAddress, bucketPrefix, recordKey } from '../../../lib/core/base/address.ts';
import { hashKey } from '../../../lib/core/base/hash.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { partitionOfHash } from '../../../lib/core/ring/ring.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';

/** A world without faults, with the default timers and limits. */
export type LargeRun = Pick<SharedRun, 'world' | 'report' | 'isOver'> & { readonly random: Prng };

const UPDATE_COUNT = 16;
/** The nodes of a side have this long after their first slow request to learn whom they can reach. */
const LEARNING_MS = 2_000;
/** The time in which the nodes must notice that the network is healed. */
const HEALING_MS = 750;
/** An update may take this much longer than a healthy one, which is less than any wait for a silent node. */
const SLACK_MS = 1;

/**
 * The world's disks must be instant, so that only the partition can delay a request.
 * @param sideCount The number of nodes on the first side, which is random by default.
 */
export function checkWritableSides(run: LargeRun, sideCount?: number): void {
  new WritableSides(run).check(sideCount);
}

class WritableSides {
  private readonly run: LargeRun;
  /** Both R and W. */
  private readonly quorum: number;
  private keyCount = 0;

  constructor(run: LargeRun) {
    this.run = run;
    this.quorum = run.random.pick([2, 2, 3]);
  }

  check(sideCount: number | undefined): void {
    const { world, random } = this.run;
    const fastMs = this.slowestUpdateMs(world.nodes) + SLACK_MS;
    world.runUntil(world.nowMs + 1_000);
    const large = random.chance(0.75) ? random.shuffle(world.nodes) : [...world.nodes];
    const counts = [this.quorum, this.quorum, this.quorum + 2, large.length >> 1];
    const small = large.splice(0, sideCount ?? random.pick(counts));
    world.applyNetwork({ type: 'partition', groups: [small, large] });
    world.runUntil(world.nowMs + random.pick([0, 0, 3_000]));
    this.checkSide(small, fastMs);
    this.checkSide(large, fastMs);
    world.heal();
    world.runUntil(world.nowMs + HEALING_MS);
    this.checkHealed(small);
  }

  private checkSide(side: readonly ActorAddress[], fastMs: number): void {
    const { world, report, isOver } = this.run;
    let learnedMs = Number.POSITIVE_INFINITY;
    for (let index = 0; index < 2 * UPDATE_COUNT && !isOver(); index++) {
      const beganMs = world.nowMs;
      const tookMs = this.update(side);
      if (tookMs <= fastMs) continue;
      if (beganMs >= learnedMs) {
        report(
          'I32 always writable',
          `a later update on a side of ${side.length} nodes took ${tookMs} ms, but the limit is ${fastMs} ms`,
        );
      }
      learnedMs = Math.max(world.nowMs, beganMs + LEARNING_MS);
      world.runUntil(learnedMs);
    }
  }

  private checkHealed(side: readonly ActorAddress[]): void {
    const { world, report } = this.run;
    const countHints = (): number =>
      world.nodes.reduce((sum, node) => sum + world.node(node).counters.fallbackCount, 0);
    const before = countHints();
    this.slowestUpdateMs(side);
    if (countHints() > before)
      report('I32 always writable', 'a write used a fallback node after the network was healed');
  }

  private slowestUpdateMs(side: readonly ActorAddress[]): number {
    return Math.max(...Array.from({ length: UPDATE_COUNT }, () => this.update(side)));
  }

  /** Runs an update, or sometimes only its write, and returns the duration. */
  private update(side: readonly ActorAddress[]): number {
    const { world, random, report, isOver } = this.run;
    const client = world.clients[0]!;
    const key = recordKey(bucketPrefix('sides'), `k${this.keyCount++}`);
    const partition = partitionOfHash(world.ring, hashKey(key, world.ring.hashSeed).high);
    const node = world.nameOf(random.pick(side));
    const settings: RequestSettings = {
      replication: { ...defaultReplication(3), r: this.quorum, w: this.quorum },
      timeoutMs: world.config.requestTimeoutMs,
      signal: null,
      required: [],
      ...(random.chance(0.75) ? { location: node } : { coordinatorId: node }),
    };
    let problem: string | null = 'it did not complete within the timeout';
    const onFailed = (error: RingletError): void => {
      problem = error.message;
    };
    const onStored = (): void => {
      problem = null;
    };
    const write = { value: Uint8Array.of(1), context: [], preferred: null, lastWriterWins: false };
    const put = (): unknown => client.startPut(partition, key, write, settings, onStored, onFailed);
    const beganMs = world.nowMs;
    if (random.chance(0.5)) put();
    else client.startGet(partition, key, 'quorum', settings, put, onFailed);
    world.runUntil(beganMs + settings.timeoutMs, () => problem === null || isOver());
    if (problem !== null && !isOver()) {
      report(
        'I32 always writable',
        `an update through ${node} failed on a side of ${side.length} nodes with W=${this.quorum}: ${problem}`,
      );
    }
    return world.nowMs - beganMs;
  }
}
