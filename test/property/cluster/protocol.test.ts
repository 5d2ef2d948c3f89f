/**
 * Tests the replication protocol under random faults. Each seed generates a cluster, clients with
 * stale contexts, and faults. The run then heals all faults, reads every key and checks the
 * history.
 *
 * A write is superseded if it is in the context of a write that may have been applied. The first
 * write to replace a value must have read it as a sibling, so the clients' reads identify all
 * superseded values.
 */
import test from 'ava';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { hashBytes } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { decodeVersionSet, siblingsOf } from '../../../lib/core/clock/version-set.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import type { NetworkCommandOptions } from '../../../lib/core/network/rules.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

type Outcome = 'pending' | 'ok' | 'fail' | 'info';

interface Write {
  readonly id: string;
  readonly key: string;
  /** Values that the context of this write covered, as far as its client saw them. */
  readonly seen: readonly string[];
  readonly isDelete: boolean;
  outcome: Outcome;
}

interface Read {
  readonly key: string;
  /** Writes that had been acknowledged when the read began. */
  readonly acknowledgedBefore: readonly Write[];
  values: readonly string[] | null;
}

/** A context that a client can use for a write, and the values that it covers. */
interface Knowledge {
  readonly context: string;
  readonly seen: readonly string[];
}

interface Plan {
  readonly nodes: number;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  /** Disables sloppy quorums, so that R + W > N guarantees that reads see acknowledged writes. */
  readonly strict: boolean;
  readonly keys: readonly string[];
  readonly clientCount: number;
  readonly stepCount: number;
  /** Whether one node may lose its store. W - 1 other replicas keep each acknowledged write. */
  readonly mayWipe: boolean;
  /** If true, newer writes may discard acknowledged ones, but replicas must agree on one value. */
  readonly lastWriterWins: boolean;
}

/**
 * Each request passes this timeout explicitly, so that it includes the time queued behind writes to
 * the same key.
 */
const TIMEOUT_MS = 400;
/** The tolerance for late responses. The client checks its deadlines every 10 ms. */
const LATE_MS_MAX = 10;

class Run {
  readonly seed: number;
  private readonly random: Prng;
  private readonly plan: Plan;
  private readonly fixture: VirtualFixture;
  private readonly writes: Write[] = [];
  private readonly reads: Read[] = [];
  private readonly problems: string[] = [];
  /** The contexts from each client's reads and writes of each key, oldest first. */
  private readonly knowledge = new Map<string, Knowledge[]>();
  private readonly down = new Set<ActorAddress>();
  private readonly paused = new Set<ActorAddress>();
  private hasWiped = false;
  private underWay = 0;
  fingerprint = 0;

  constructor(seed: number) {
    this.seed = seed;
    this.random = new Prng(seed).split('plan');
    this.plan = drawPlan(this.random);
    const { nodes, n, r, w, strict, lastWriterWins } = this.plan;
    this.fixture = new VirtualFixture({
      seed,
      lastWriterWins,
      nodes,
      partitions: 16,
      replication: { n, r, w, strict },
      readRepairSample: this.random.pick([0, 0.2]),
      hedgeAfterMs: this.random.pick(['auto', 5, 100]),
      limits: {
        siblingCountMax: this.random.pick([6, 100]),
        turnCountMax: this.random.pick([4, 512]),
      },
    });
  }

  /** Runs the test, and returns the problems found. */
  async execute(): Promise<string[]> {
    for (let step = 0; step < this.plan.stepCount; step++) {
      const isBusy = this.random.chance(0.7);
      if (isBusy) this.startRequest();
      if (this.random.chance(0.15)) this.breakSomething();
      await this.fixture.cluster.run(this.random.int(30));
      this.absorbMessages();
    }
    await this.heal();
    this.checkOutcomes();
    for (const key of this.plan.keys) this.checkKey(key);
    await this.checkIdleAndPure();
    return this.problems.map((problem) => `${problem} (seed ${this.seed})`);
  }

  /** Counts the outcomes, so that the test can verify that the run was not trivial. */
  get outcomes(): Record<Outcome, number> {
    const counts = { pending: 0, ok: 0, fail: 0, info: 0 };
    for (const { outcome } of this.writes) counts[outcome]++;
    return counts;
  }

  // ----------------------------------------------------------------------------------- requests

  private startRequest(): void {
    const key = this.random.pick(this.plan.keys);
    const client = `${this.random.int(this.plan.clientCount)} ${key}`;
    if (this.random.chance(0.4)) this.track(this.read(client, key));
    else this.track(this.write(client, key));
  }

  /** Checks that a request settles by its deadline under any fault. */
  private track(request: Promise<void>): void {
    const { cluster } = this.fixture;
    const startMs = cluster.nowMs;
    this.underWay++;
    request
      .catch((error: unknown) => this.problems.push(`unexpected ${String(error)}`))
      .finally(() => {
        this.underWay--;
        const lateMs = cluster.nowMs - startMs - TIMEOUT_MS;
        if (lateMs > LATE_MS_MAX) this.problems.push(`a request ended ${lateMs} ms late`);
      });
  }

  private async read(client: string, key: string): Promise<void> {
    const fanout = this.random.chance(0.3) ? 'all' : 'quorum';
    const acknowledgedBefore = this.writes.filter(
      (write) => write.key === key && write.outcome === 'ok',
    );
    const read: Read = { key, acknowledgedBefore, values: null };
    this.reads.push(read);
    try {
      const { siblings, context } = await this.fixture.bucket.get(key, {
        fanout,
        timeoutMs: TIMEOUT_MS,
      });
      read.values = siblings;
      this.learn(client, { context, seen: siblings });
    } catch (error) {
      if (!isRingletError(error)) throw error;
      if (!error.definite)
        this.problems.push(`a read failed with an indefinite error: ${error.code}`);
    }
  }

  private async write(client: string, key: string): Promise<void> {
    const known = this.knowledge.get(client) ?? [];
    // Most writes use the newest context. Some use a stale one or none.
    const base = this.random.chance(0.6) ? known.at(-1) : known[this.random.int(known.length + 1)];
    const { context, seen } = base ?? { context: undefined, seen: [] };
    const isDelete = context !== undefined && this.random.chance(0.1);
    const id = `w${this.writes.length}`;
    const write: Write = { id, key, seen, isDelete, outcome: 'pending' };
    this.writes.push(write);
    const { bucket } = this.fixture;
    try {
      if (isDelete) {
        await bucket.delete(key, { context: context!, timeoutMs: TIMEOUT_MS });
      } else {
        const result = await bucket.put(key, id, {
          timeoutMs: TIMEOUT_MS,
          ...(context !== undefined && { context }),
        });
        if (result.context !== undefined)
          this.learn(client, { context: result.context, seen: [id] });
      }
      write.outcome = 'ok';
    } catch (error) {
      if (!isRingletError(error)) throw error;
      write.outcome = error.definite ? 'fail' : 'info';
    }
  }

  private learn(client: string, knowledge: Knowledge): void {
    const known = this.knowledge.get(client) ?? [];
    this.knowledge.set(client, [...known, knowledge].slice(-5));
  }

  // ------------------------------------------------------------------------------------- faults

  private breakSomething(): void {
    const { random, fixture } = this;
    const node = random.pick(fixture.nodes);
    switch (random.int(8)) {
      case 0:
        return this.crash(node);
      case 1:
      case 2:
        return this.restart(random.pick([...this.down, node]));
      case 3:
        return this.pause(node);
      case 4:
        return this.resume(random.pick([...this.paused, node]));
      default:
        return fixture.world.applyNetwork(this.drawCommand());
    }
  }

  private crash(node: ActorAddress): void {
    if (this.down.has(node)) return;
    this.down.add(node);
    this.paused.delete(node);
    this.fixture.world.crash(node);
  }

  private restart(node: ActorAddress): void {
    if (!this.down.delete(node)) return;
    if (this.plan.mayWipe && !this.hasWiped && this.random.chance(0.3)) {
      this.hasWiped = true;
      this.fixture.world.disk(node).wipe();
    }
    this.fixture.world.restart(node);
    this.fixture.world.setClock(node, { skewMs: this.random.int(100_000) - 50_000 });
  }

  private pause(node: ActorAddress): void {
    if (this.down.has(node)) return;
    this.paused.add(node);
    this.fixture.world.pause(node);
  }

  private resume(node: ActorAddress): void {
    if (this.paused.delete(node)) this.fixture.world.resume(node);
  }

  private drawCommand(): NetworkCommandOptions {
    const { random } = this;
    const { nodes } = this.fixture;
    const some = random.shuffle(nodes).slice(0, 1 + random.int(nodes.length));
    const other = random.shuffle(nodes).slice(0, 1 + random.int(nodes.length));
    switch (random.int(7)) {
      case 0:
        return { type: 'partition', groups: [some] };
      case 1:
        return { type: 'block', sources: some, targets: other };
      case 2:
        return { type: 'heal' };
      case 3:
        return {
          type: 'rule',
          id: 'rule',
          rule: {
            kinds: [
              random.pick(['ReplicaPut', 'ReplicaPutReply', 'ReplicaGet', 'ReplicaGetReply']),
            ],
            verdict: random.pick([
              { type: 'hold' },
              { type: 'drop' },
              { type: 'delay', delayMs: 300 },
            ]),
            probability: random.pick([0.3, 1]),
          },
        };
      default:
        return {
          type: 'set-default',
          settings: {
            loss: random.pick([0, 0.1, 0.3]),
            duplication: random.pick([0, 0.5, 1]),
            reordering: random.pick([0, 0.5]),
            latencyMs: random.pick([0, 1, 20]),
            jitterMs: random.pick([0, 10, 100]),
            jitterDistribution: random.pick(['uniform', 'exponential']),
          },
        };
    }
  }

  /**
   * Ends all faults, drains the requests in flight, and reads every key from all of its replicas.
   */
  private async heal(): Promise<void> {
    const { cluster, world, bucket } = this.fixture;
    world.applyNetwork({ type: 'heal' });
    for (const node of [...this.paused]) this.resume(node);
    for (const node of [...this.down]) this.restart(node);
    await cluster.run(5_000);
    for (const key of this.plan.keys) {
      await cluster.settle(bucket.get(key, { fanout: 'all' }));
      await cluster.run(1_000);
    }
    this.absorbMessages();
  }

  private absorbMessages(): void {
    for (const { timeMs, source, target, encoded } of this.fixture.sent) {
      const header = hashBytes(
        new Uint8Array([source, source >> 8, target]),
        Math.floor(timeMs * 1_000),
      );
      this.fingerprint = hashBytes(encoded, this.fingerprint ^ header);
    }
    this.fixture.forget();
  }

  // ------------------------------------------------------------------------------------- checks

  private checkOutcomes(): void {
    const { cluster } = this.fixture;
    if (this.underWay > 0) this.problems.push(`${this.underWay} requests never ended`);
    for (const failure of cluster.failures) this.problems.push(`a node failed: ${String(failure)}`);
    for (const read of this.reads) this.checkRead(read);
  }

  private checkRead({ key, acknowledgedBefore, values }: Read): void {
    if (values === null) return;
    this.checkInvention(key, values);
    const { n, r, w, strict, lastWriterWins } = this.plan;
    if (!strict || r + w <= n || this.hasWiped || lastWriterWins) return;
    const superseded = this.supersededValues(key);
    for (const { id, isDelete } of acknowledgedBefore) {
      const isVisible = isDelete || values.includes(id) || superseded.has(id);
      if (!isVisible)
        this.problems.push(`${key}: a read after the acknowledgement of ${id} missed it`);
    }
  }

  /** Checks that each value read comes from a write to this key that may have been applied. */
  private checkInvention(key: string, values: readonly string[]): void {
    for (const value of values) {
      const write = this.writes.find(({ id }) => id === value);
      if (write === undefined || write.key !== key)
        this.problems.push(`${key}: ${value} was read but never written`);
      else if (write.outcome === 'fail')
        this.problems.push(`${key}: ${value} was read although its write definitely failed`);
    }
  }

  private checkKey(key: string): void {
    const { fixture, plan } = this;
    const replicas = fixture.replicasOf(key);
    const [first, ...others] = replicas.map((node) => fixture.recordAt(node, key));
    for (const other of others) {
      const isEqual = first && other ? equalBytes(first, other) : first === other;
      if (!isEqual) this.problems.push(`${key}: the replicas differ`);
    }
    for (const node of fixture.nodes) {
      const isStranger = !replicas.includes(node) && fixture.recordAt(node, key) !== null;
      if (isStranger)
        this.problems.push(`${key}: node ${node} of ${plan.nodes} holds a stray replica`);
    }
    const siblings = first ? siblingsOf(decodeVersionSet(first)) : [];
    const values = siblings.flatMap(({ value }) =>
      value === null ? [] : [new TextDecoder().decode(value)],
    );
    this.checkInvention(key, values);
    if (plan.lastWriterWins) {
      if (siblings.length > 1) this.problems.push(`${key}: has siblings despite last-writer-wins`);
      return;
    }
    this.checkAcknowledged(key, values);
    this.checkConcurrent(key, values);
  }

  /** Checks that no acknowledged write is lost. */
  private checkAcknowledged(key: string, values: readonly string[]): void {
    const superseded = this.supersededValues(key);
    for (const { id, key: written, outcome, isDelete } of this.writes) {
      if (written !== key || outcome !== 'ok' || isDelete) continue;
      if (!values.includes(id) && !superseded.has(id)) this.problems.push(`${key}: ${id} is lost`);
    }
  }

  /** Checks that no value causally precedes an acknowledged write or one of its own siblings. */
  private checkConcurrent(key: string, values: readonly string[]): void {
    const acknowledged = this.writes.filter((w) => w.key === key && w.outcome === 'ok');
    const present = this.writes.filter(({ id }) => values.includes(id));
    for (const write of [...acknowledged, ...present]) {
      for (const value of this.pastOf(write)) {
        if (values.includes(value))
          this.problems.push(`${key}: ${value} was resurrected after ${write.id} replaced it`);
      }
    }
    if (new Set(values).size !== values.length) this.problems.push(`${key}: a value occurs twice`);
  }

  /** Returns the values of a key that were read by a write that may have been applied. */
  private supersededValues(key: string): Set<string> {
    const possible = this.writes.filter((w) => w.key === key && w.outcome !== 'fail');
    return new Set(possible.flatMap(({ seen }) => seen));
  }

  /** Returns the causal history of a write: all values that it has seen, transitively. */
  private pastOf(write: Write): Set<string> {
    const past = new Set<string>();
    const open = [...write.seen];
    for (let id = open.pop(); id !== undefined; id = open.pop()) {
      if (past.has(id)) continue;
      past.add(id);
      open.push(...(this.writes.find((other) => other.id === id)?.seen ?? []));
    }
    return past;
  }

  /** Checks that the cluster becomes idle, and that reading consistent replicas causes no write. */
  private async checkIdleAndPure(): Promise<void> {
    const { cluster, world, bucket, nodes } = this.fixture;
    await cluster.runUntilQuiet();
    this.fixture.forget();
    const before = this.fixture.commitCount;
    for (const key of this.plan.keys) await cluster.settle(bucket.get(key, { fanout: 'all' }));
    await cluster.run(1_000);
    if (this.fixture.commitCount !== before)
      this.problems.push('a read of identical replicas caused a commit');
    if (this.fixture.sentOf('ReplicaPut').length > 0)
      this.problems.push('an unnecessary read repair was sent');
    if (!world.isAtRest) this.problems.push('the cluster is not idle');
    if (world.clients[0]!.pendingCount > 0) this.problems.push('the client has pending requests');
    for (const node of nodes) {
      if (world.node(node).queueDepth > 0) this.problems.push(`node ${node} has requests left`);
    }
  }
}

function drawPlan(random: Prng): Plan {
  const nodes = 1 + random.int(6);
  const n = 1 + random.int(Math.min(nodes, 4));
  const w = 1 + random.int(n);
  return {
    nodes,
    n,
    r: 1 + random.int(n),
    w,
    strict: random.chance(0.5),
    keys: Array.from({ length: 1 + random.int(4) }, (_, index) => `k${index}`),
    clientCount: 1 + random.int(5),
    stepCount: 120,
    mayWipe: w >= 2 && random.chance(0.3),
    lastWriterWins: random.chance(0.15),
  };
}

const GROUP_SIZE = 10;

for (let first = 1; first <= 60; first += GROUP_SIZE) {
  test(`no acknowledged write is lost and all replicas agree: seeds ${first} to ${first + GROUP_SIZE - 1}${first > 1 ? ' [slow]' : ''}`, async (t) => {
    const totals = { pending: 0, ok: 0, fail: 0, info: 0 };
    for (let seed = first; seed < first + GROUP_SIZE; seed++) {
      const run = new Run(seed);
      t.deepEqual(await run.execute(), []);
      for (const outcome of ['pending', 'ok', 'fail', 'info'] as const) {
        totals[outcome] += run.outcomes[outcome];
      }
    }
    t.is(totals.pending, 0);
    t.true(totals.ok > 100 && totals.fail > 0 && totals.info > 20, JSON.stringify(totals));
  });
}

test('determinism: the same seed produces the same messages and timing, and another seed does not', async (t) => {
  const fingerprints: number[] = [];
  for (const seed of [7, 7, 8]) {
    const run = new Run(seed);
    await run.execute();
    fingerprints.push(run.fingerprint);
  }
  t.is(fingerprints[0], fingerprints[1]);
  t.not(fingerprints[0], fingerprints[2]);
  t.not(fingerprints[0], 0);
});
