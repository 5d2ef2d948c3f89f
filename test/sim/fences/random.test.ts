/** Reads agree with each other and with all acknowledged writes, under random crashes, power losses and node failures. */
import test from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { InDoubtFixture } from '../../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { seed as firstSeed } from '../../helpers/runner/seed.ts';

const RUN_COUNT = Number(process.env.RINGLET_FENCE_RUNS ?? 6);
const ROUND_COUNT = 8;
const KEYS = Array.from({ length: 30 }, (_, at) => `k${10 + at}`);
const ABSENT = 0;

class Run {
  private readonly random: Prng;
  private readonly fixture: InDoubtFixture;
  private readonly losesWrites: boolean;
  /** The values that a read of each key may return. */
  private readonly allowed = new Map(KEYS.map((key) => [key, new Set([ABSENT])]));
  /** The values that each key has had or may have had since the disks were last synced. */
  private readonly recent = new Map(KEYS.map((key) => [key, new Set([ABSENT])]));
  private lastValue = ABSENT;
  private down: string;

  constructor(seed: number, durability: 'full' | 'normal') {
    this.random = new Prng(seed);
    this.losesWrites = durability === 'normal';
    const nodes = this.random.pick([3, 5]);
    const readsDirectly = this.random.chance(0.5);
    this.fixture = new InDoubtFixture({ seed, nodes, durability, readsDirectly, syncMs: 1 });
    this.down = this.random.pick(this.fixture.cluster.nodeIds);
  }

  async run(): Promise<void> {
    const { fixture, random } = this;
    const { cluster } = fixture;
    for (const key of KEYS) if (random.chance(0.5)) await cluster.settle(this.write(key, true));
    await cluster.run(60_000);
    for (const node of cluster.world.nodes) cluster.world.disk(node).sync();
    for (const key of KEYS) this.recent.set(key, new Set(this.allowed.get(key)));
    await this.crash();
    for (let round = 0; round < ROUND_COUNT; round++) {
      fixture.holdsComparison = random.chance(0.5);
      const reads = Promise.all(Array.from({ length: 4 }, () => this.read()));
      await cluster.run(random.int(30));
      const returns = random.chance(0.3);
      if (returns) cluster.node(this.down).restart();
      await cluster.settle(reads);
      await cluster.settle(this.write(random.pick(KEYS)));
      if (returns) await this.failOtherNode();
      const fault = random.pick(['none', 'process', 'crash', 'power'] as const);
      if (fault === 'process') fixture.restartProcess();
      else if (fault === 'crash') await this.crash();
      else if (fault === 'power') await this.losePower();
    }
    await fixture.heal();
    await cluster.settle(this.list('k', 'l'));
  }

  private async failOtherNode(): Promise<void> {
    const { fixture, random } = this;
    await fixture.cluster.run(random.pick([50, 300, 15_000]));
    await fixture.cluster.settle(this.read());
    this.down = random.pick(fixture.cluster.nodeIds);
    fixture.cluster.node(this.down).crash();
  }

  private async crash(): Promise<void> {
    const { fixture, random } = this;
    const { cluster } = fixture;
    if (!cluster.node(this.down).isUp) cluster.node(this.down).restart();
    const holder = random.pick(cluster.nodeIds);
    this.down = random.chance(0.7) ? holder : random.pick(cluster.nodeIds);
    const keys = KEYS.filter(() => random.chance(0.4));
    await fixture.crashDuring(
      holder,
      (map) => keys.map((key) => this.write(key, false, map)),
      this.down,
    );
  }

  private async losePower(): Promise<void> {
    const { fixture } = this;
    const { cluster } = fixture;
    fixture.stop();
    cluster.losePower();
    await cluster.run(60_000);
    for (const id of cluster.nodeIds) if (id !== this.down) cluster.node(id).restart();
    fixture.start();
    if (!this.losesWrites) return;
    for (const key of KEYS) this.allowed.set(key, new Set(this.recent.get(key)));
    // Nodes that have lost commits count toward a quorum only once they have caught up with all others.
    cluster.node(this.down).restart();
    await cluster.run(60_000);
    cluster.node(this.down).crash();
  }

  private async write(key: string, isSet = false, map = this.fixture.map): Promise<void> {
    const value = isSet || this.random.chance(0.6) ? ++this.lastValue : ABSENT;
    for (const values of [this.allowed, this.recent]) values.get(key)!.add(value);
    await (value === ABSENT ? map.delete(key) : map.set(key, value));
    this.allowed.set(key, new Set([value]));
  }

  private async read(): Promise<void> {
    const { fixture, random } = this;
    const at = random.int(KEYS.length);
    await fixture.cluster.sleep(random.int(20));
    if (random.chance(0.4)) this.see(KEYS[at]!, await fixture.map.get(KEYS[at]!));
    else await this.list(KEYS[at]!, KEYS[at + random.int(8)] ?? 'l');
  }

  private async list(gte: string, lte: string): Promise<void> {
    const reverse = this.random.chance(0.5);
    const found = new Map(await listOf(this.fixture.map.entries({ gte, lte, reverse })));
    for (const key of KEYS) if (key >= gte && key <= lte) this.see(key, found.get(key));
  }

  private see(key: string, value = ABSENT): void {
    const allowed = this.allowed.get(key)!;
    if (!allowed.has(value)) throw new Error(`${key} is ${value}, and not one of ${[...allowed]}`);
    this.allowed.set(key, new Set([value]));
  }
}

for (const durability of ['full', 'normal'] as const) {
  test.serial(
    `reads agree across crashes and node failures with durability ${durability} [slow]`,
    async (t) => {
      for (let seed = firstSeed; seed < firstSeed + RUN_COUNT; seed++)
        await t.notThrowsAsync(new Run(seed, durability).run(), `RINGLET_SEED=${seed}`);
    },
  );
}
