/**
 * Repeatedly kills a process that writes to stores. After each kill, the files must contain exactly the
 * acknowledged turns, plus all or none of the turn that was in progress.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { binaryStringOf } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import {
  crashLimits,
  partitionCount,
  storeNames,
  turnAt,
} from '../../helpers/crash/store-crash-turns.ts';
import { seed } from '../../helpers/runner/seed.ts';
import {
  partitionId,
  spaceOf,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

/** A few rounds are enough, because the page cache survives a kill. `power-loss.test.ts` covers its loss. */
const ROUND_COUNT = 8;
const childFile = fileURLToPath(
  new URL('../../helpers/crash/store-crash-child.ts', import.meta.url),
);

for (const [lane, durability] of (['full', 'normal'] as const).entries()) {
  test(`nothing acknowledged is lost when the process is killed, durability ${durability}${durability === 'full' ? '' : ' [slow]'}`, async (t) => {
    t.timeout(180_000);
    t.log(`RINGLET_SEED=${seed}`);
    const world = new World(t, seed + lane, durability);
    for (let round = 0; round < ROUND_COUNT; round++) {
      await world.runUntilKilled();
      world.check(round);
    }
    t.log(`${world.turnCount} turns survived ${ROUND_COUNT} kills`);
    t.true(world.turnCount > ROUND_COUNT);
  });
}

/** A data directory, and the turns that its stores must contain. */
class World {
  /** The number of turns that are in the stores. */
  turnCount = 0;
  private readonly t: ExecutionContext;
  private readonly seed: number;
  private readonly durability: Durability;
  private readonly folder: string;
  private readonly random: Prng;
  /** The newest record of each key, by store. */
  private readonly expected = storeNames.map(() => new Map<string, string>());
  private readonly incarnations: number[] = [];
  private acknowledgedCount = 0;

  constructor(t: ExecutionContext, seed: number, durability: Durability) {
    this.t = t;
    this.seed = seed;
    this.durability = durability;
    this.folder = temporaryFolder(t);
    this.random = new Prng(seed).split('kills');
  }

  /**
   * Starts a process that writes, and kills it: mostly while it writes, sometimes while it opens
   * the stores.
   */
  async runUntilKilled(): Promise<void> {
    const isKilledOpening = this.random.chance(0.2);
    const delayMs = isKilledOpening ? this.random.int(30) : this.random.int(80);
    const settings = [this.folder, this.seed, this.turnCount, this.durability].map(String);
    const child = spawn(process.execPath, ['--no-warnings', childFile, ...settings], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exit = once(child, 'exit');
    let killed: Promise<void> | null = null;
    for await (const line of createInterface({ input: child.stdout! })) {
      if (line !== 'open') this.acknowledgedCount = Number(line) + 1;
      if (line !== 'open' || isKilledOpening) killed ??= kill(child, delayMs);
    }
    const [, signal] = await exit;
    await killed;
    this.t.is(signal, 'SIGKILL', 'the process ended by itself');
  }

  /**
   * Compares the stores with the expected turns. If the interrupted turn was committed, later
   * checks expect it too.
   */
  check(round: number): void {
    const stores = storeNames.map((name) => this.open(name));
    for (; this.turnCount < this.acknowledgedCount; this.turnCount++) this.apply(this.turnCount);
    const { store, last } = turnAt(this.seed, this.turnCount);
    const { space, partition, key, record } = last;
    const found = spaceOf(stores[store]!, space).get(partition, key);
    if (found instanceof Uint8Array && binaryStringOf(found) === binaryStringOf(record)) {
      this.apply(this.turnCount++);
    }
    for (const [index, store] of stores.entries()) {
      const difference = firstDifference(contentOf(store), this.expected[index]!);
      this.t.is(difference, null, `round ${round}, store ${storeNames[index]}, seed ${this.seed}`);
      this.incarnations[index] ??= store.incarnation;
      this.t.is(store.incarnation, this.incarnations[index], 'nothing was lost');
      if (round % 5 === 0) store.close();
      else store.discard();
    }
    this.acknowledgedCount = this.turnCount;
  }

  private open(name: string): NodeStore {
    const file = path.join(this.folder, `${name}.db`);
    const { durability } = this;
    const store = openNodeStore(
      storeOptions(file, {
        nodeId: name,
        durability,
        limits: crashLimits,
      }),
    );
    this.t.true(
      ['created', 'opened', 'recovered'].includes(store.openReport.status),
      store.openReport.detail,
    );
    this.t.is(store.stats().corruptCount, 0);
    return store;
  }

  private apply(number: number): void {
    const { store, puts } = turnAt(this.seed, number);
    for (const { space, partition, key, record } of puts) {
      const name = `${space}/${partition}/${key}`;
      if (record === null) this.expected[store]!.delete(name);
      else this.expected[store]!.set(name, binaryStringOf(record));
    }
  }
}

async function kill(child: ChildProcess, delayMs: number): Promise<void> {
  await setTimeout(delayMs);
  child.kill('SIGKILL');
}

function contentOf(store: NodeStore): Map<string, string> {
  const content = new Map<string, string>();
  for (const space of spaceNames) {
    for (let index = 0; index < partitionCount; index++) {
      const entries = spaceOf(store, space).entries(partitionId(index), null, 1000);
      for (const { key, record } of entries) {
        content.set(
          `${space}/${index}/${key}`,
          record instanceof Uint8Array ? binaryStringOf(record) : 'CORRUPT',
        );
      }
    }
  }
  return content;
}

function firstDifference(found: Map<string, string>, expected: Map<string, string>): string | null {
  for (const name of new Set([...found.keys(), ...expected.keys()])) {
    const [a, b] = [found.get(name), expected.get(name)];
    if (a === b) continue;
    return `${name}: found turn ${turnOf(a)}, expected turn ${turnOf(b)}`;
  }
  return null;
}

/** The number of the turn in a record. */
function turnOf(record: string | undefined): string {
  if (record === undefined || record.length < 4) return 'none';
  return String(Buffer.from(record, 'latin1').readUInt32BE(0));
}
